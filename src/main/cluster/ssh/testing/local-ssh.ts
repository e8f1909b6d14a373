/** An `ssh` that runs its command on this machine, with programs that the test provides. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { TestContext } from 'node:test';
import { type SshAddress, sshAddress } from '../address.ts';

/** @param programs shell scripts by name. `login` gets the remote command, and `config` answers `ssh -G`. */
export function localSsh(
  t: TestContext,
  programs: Readonly<Record<string, string>>,
): { readonly address: SshAddress; readonly directory: string } {
  const directory = mkdtempSync(join(tmpdir(), 'skein-local-ssh-'));
  const { PATH } = process.env;
  process.env['PATH'] = `${directory}:${PATH}`;
  t.after(() => {
    process.env['PATH'] = PATH;
    rmSync(directory, { recursive: true });
  });
  const all = {
    ssh: `cd ${directory}; case $1 in -G) exec ./config;; -O) exit;; esac
echo "$@" >arguments; for last; do :; done; HOME=$PWD exec ./login "$last"`,
    config: '',
    login: 'exec sh -c "$1"',
    id: 'echo 0',
    ...programs,
  };
  for (const [name, text] of Object.entries(all))
    writeFileSync(join(directory, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  return { address: sshAddress(`ssh://${basename(directory)}.invalid`), directory };
}
