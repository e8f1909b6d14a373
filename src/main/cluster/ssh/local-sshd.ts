/** This host's SSH server, as its manager sees it: the host keys, and one user's `authorized_keys`. */
import { createHash } from 'node:crypto';
import { run, RunError } from '../../../shared/host/run.ts';
import { keyIn, keyText, REQUIRE_FILE, SSHD_SETTINGS } from './authorized-key.ts';

const FILE_BYTES_MAX = 4 << 20;
const HOST_KEYS_MAX = 8;
const WRITE_ATTEMPTS = 3;
/** The exit code for a file that has changed since it was read. */
const OVERTAKEN = 75;

export type Account = {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly home: string;
};

const PREAMBLE = `set -e
export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"
user=$1`;

/** Scripts that open the user's files run as that user, so a link leads nowhere that the user cannot go. */
function shell(account: Account, as: 'user' | 'node', script: string, input = ''): Promise<string> {
  const isOther = as === 'user' && account.uid !== process.getuid?.();
  return run('sh', ['-c', `${PREAMBLE}\n${script}`, 'sh', account.name], {
    timeoutMs: 10_000,
    input,
    cwd: '/',
    outputBytesMax: FILE_BYTES_MAX * 1.5,
    env: {
      PATH: process.env['PATH'],
      HOME: account.home,
      SSH_CONNECTION: '192.0.2.1 0 127.0.0.1 22',
    },
    ...(isOther && { user: account }),
  });
}

/** @throws Error */
export async function accountOf(name: string): Promise<Account> {
  const entry = await run('getent', ['passwd', name], { timeoutMs: 10_000 }).catch(
    (error: unknown) => {
      if (error instanceof RunError && error.exitCode === 2) return '';
      throw error;
    },
  );
  const [, uid, gid, home] = /^[^:]*:[^:]*:(\d+):(\d+):[^:]*:(\/[^:]*):/.exec(entry) ?? [];
  if (home === undefined) throw new Error(`the user ${name} does not exist`);
  return { name, uid: Number(uid), gid: Number(gid), home };
}

const HOST_KEYS = `${SSHD_SETTINGS}
files=$(settings | sed -n 's/^[[:space:]]*hostkey[[:space:]]\\{1,\\}\\(.*\\)/\\1.pub/Ip')
for file in \${files:-/etc/ssh/ssh_host_*_key.pub}; do [ ! -r "$file" ] || { cat "$file"; echo; }; done`;

export async function hostKeys(account: Account): Promise<string[]> {
  const lines = (await shell(account, 'node', HOST_KEYS)).split('\n');
  const keys = lines.flatMap((line) => keyIn(line) ?? []);
  return keys.slice(0, HOST_KEYS_MAX).map(keyText);
}

/** @throws RunError if sshd does not read `~/.ssh/authorized_keys` */
export const requireKeysFile = (account: Account): Promise<string> =>
  shell(account, 'node', REQUIRE_FILE);

const READ = '[ ! -e ~/.ssh/authorized_keys ] || base64 <~/.ssh/authorized_keys';

/** One character for each byte, because comments may be in any encoding. */
async function readKeysFile(account: Account): Promise<string> {
  return Buffer.from(await shell(account, 'user', READ), 'base64').toString('latin1');
}

const REPLACE = `read -r before; umask 077
[ -d ~/.ssh ] || { mkdir -p ~/.ssh; restorecon ~/.ssh 2>/dev/null || true; }
file=$(readlink -f ~/.ssh/authorized_keys)
[ -e "$file" ] || : >>"$file"
[ -O "$file" ] || { echo "$file does not belong to $user" >&2; exit 1; }
new=$(mktemp "$file.XXXXXX")
trap 'rm -f "$new"' EXIT
base64 -d >"$new"
mode=$(stat -c %a "$file")
[ "$mode" = "$(stat -c %a "$new")" ] || chmod "$mode" "$new"
sync "$new"
[ "$(sha256sum <"$file")" = "$before  -" ] || { echo "another program keeps changing $file" >&2; exit ${OVERTAKEN}; }
mv -f "$new" "$file"`;

/** Replaces the file in one step, and starts again if another program has written to it meanwhile. @throws RunError */
export async function updateKeysFile<T extends { readonly content: string }>(
  account: Account,
  change: (content: string) => T,
): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    const before = await readKeysFile(account);
    const changed = change(before);
    if (changed.content === before) return changed;
    const hash = createHash('sha256').update(before, 'latin1').digest('hex');
    const encoded = Buffer.from(changed.content, 'latin1').toString('base64');
    try {
      await shell(account, 'user', REPLACE, `${hash}\n${encoded}\n`);
      return changed;
    } catch (error) {
      const isOvertaken = error instanceof RunError && error.exitCode === OVERTAKEN;
      if (!isOvertaken || attempt === WRITE_ATTEMPTS) throw error;
    }
  }
}
