/**
 * Each run of restic and each backup of the cluster's state spends half a second of CPU time on deriving its key.
 * The end-to-end tests and `targets.integration.test.ts` use the real costs.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Encryptor } from '../../src/main/cluster/backup/encryption.ts';
import { prependPath } from './program-versions.ts';

/** Until the test ends, new repositories in directories get a cheap key. Every other command is the real restic's. */
export function useCheapResticKeys(t: TestContext): void {
  const directory = mkdtempSync(join(tmpdir(), 'skein-cheap-keys-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const script = `#!/bin/sh
PATH='${process.env['PATH']}'
case "$RESTIC_REPOSITORY $*" in /*" init") [ -e "$RESTIC_REPOSITORY/config" ] ||
  exec '${process.execPath}' '${join(import.meta.dirname, 'restic-init.ts')}' ;; esac
exec restic "$@"`;
  writeFileSync(join(directory, 'restic'), script, { mode: 0o755 });
  prependPath(t, directory);
}

/** For backups of the cluster's state that the test never decrypts: their header keeps the real cost. */
export function useCheapStateKeys(t: TestContext): void {
  const forWriting = Encryptor.forWriting.bind(Encryptor);
  const cheaply: typeof forWriting = (passphrase, seal) =>
    forWriting(passphrase, { ...seal, cost: 2 });
  t.mock.method(Encryptor, 'forWriting', cheaply);
}
