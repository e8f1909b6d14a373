/** The line in `authorized_keys` that binds an SSH key to a token. */
import { createHash } from 'node:crypto';
import { ClientError } from '../../../shared/client/errors.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import type { SshAddress } from './address.ts';
import { runScript } from './script.ts';

export type PublicKey = {
  readonly type: string;
  readonly base64: string;
  /** As `ssh-keygen -l` prints it. */
  readonly fingerprint: string;
};

const KEY =
  /^((?:sk-)?(?:ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp\d+)(?:@openssh\.com)?)[ \t]+([A-Za-z\d+/]+={0,2})(?:[ \t].*)?$/;

/** A key is a series of fields, each with its length in front. The first is its type. */
function isWhole(type: string, bytes: Buffer): boolean {
  let at = 0;
  while (at + 4 <= bytes.length) at += 4 + bytes.readUInt32BE(at);
  const typeEnd = 4 + type.length;
  return at === bytes.length && at > typeEnd && bytes.toString('latin1', 4, typeEnd) === type;
}

/** Undefined unless the text is one public key in OpenSSH's format, without options. */
export function keyIn(text: string): PublicKey | undefined {
  const [, type = '', encoded = ''] = KEY.exec(text.trim()) ?? [];
  const bytes = Buffer.from(encoded, 'base64');
  if (!isWhole(type, bytes)) return undefined;
  const hash = createHash('sha256').update(bytes).digest('base64').replace('=', '');
  return { type, base64: bytes.toString('base64'), fingerprint: `SHA256:${hash}` };
}

export const keyText = ({ type, base64 }: PublicKey): string => `${type} ${base64}`;

/** @throws ClientError where `keyIn` finds none */
export function publicKeyOf(text: string): PublicKey {
  const key = keyIn(text);
  if (key !== undefined) return key;
  throw new ClientError(
    'refused',
    text.includes('PRIVATE KEY')
      ? 'cannot use the SSH key: it is a private key; use the .pub file'
      : 'cannot use the SSH key: expected one line such as "ssh-ed25519 AAAA...", as in a .pub file of ssh-keygen',
  );
}

/** With the fingerprint, a line that is left on some host does not work for a later token of the same name. */
export function authorizedLine(token: string, key: PublicKey, socket?: string): string {
  const words = [
    '--as',
    token,
    '--key',
    key.fingerprint,
    ...(socket === undefined ? [] : ['--socket', socket]),
  ];
  const command = `skein dial-stdio ${words.map(shellQuote).join(' ')}`.replaceAll('"', '\\"');
  return `restrict,command="${command}" ${keyText(key)}`;
}

/** Only sshd can evaluate `Match` blocks. `-C` needs `-T`, which needs root unless `-G` (OpenSSH 9.3) is given. */
export const SSHD_SETTINGS = `set -- $SSH_CONNECTION
login="user=$user,host=$1,addr=$1,laddr=$3,lport=$4"
settings() { sshd -T -C "$login" || sshd -G -T -C "$login" || cat /etc/ssh/sshd_config.d/*.conf /etc/ssh/sshd_config; } 2>/dev/null`;

/** Fails unless sshd reads `~/.ssh/authorized_keys` for `$user`. */
export const REQUIRE_FILE = `${SSHD_SETTINGS}
setting=$(settings | grep -i '^[[:space:]]*AuthorizedKeysFile' | head -n 1)
[ -z "$setting" ] || printf '%s\\n' "$setting" | tr -s '="[:space:]' '\\n' | sed "s|%u|$user|g; s|^%h/||; s|^[~.]/||" |
  grep -qxF -e .ssh/authorized_keys -e ~/.ssh/authorized_keys || { echo "sshd reads another file: $setting" >&2; exit 1; }`;

const HAS_LOGIN = `grep -sF "$key" ~/.ssh/authorized_keys | grep -qv -e '^#' -e 'skein dial-stdio --as '`;

/** Whether the key can log in as the address's user without a token. @throws ClientError */
export async function hasLogin(address: SshAddress, key: PublicKey): Promise<boolean> {
  const script = `read -r key; if ${HAS_LOGIN}; then echo unrestricted; fi`;
  const options = { action: 'check the SSH key', asRoot: false, input: `${key.base64}\n` };
  return (await runScript(address, script, options)).includes('unrestricted');
}

/** The file may be a link, so it is replaced where that leads. A full disk must not cost the user's own key. */
const INSTALL = `read -r key; read -r line; umask 077; user=$(id -un)
${REQUIRE_FILE}
mkdir -p ~/.ssh; touch ~/.ssh/authorized_keys
file=$(readlink -f ~/.ssh/authorized_keys)
if ${HAS_LOGIN}; then echo unrestricted; exit; fi
trap 'rm -f "$file.$$"' EXIT
grep -vF "$key" "$file" >"$file.$$" || [ $? = 1 ]
printf '%s\\n' "$line" >>"$file.$$"
mv "$file.$$" "$file"`;

/**
 * Adds the line for the address's user, in place of any that binds the key to an earlier token. Resolves with false
 * if the key has a login there already, which sshd would use instead.
 *
 * @throws ClientError
 */
export async function installKey(
  address: SshAddress,
  token: string,
  key: PublicKey,
): Promise<boolean> {
  const input = `${key.base64}\n${authorizedLine(token, key, address.socket)}\n`;
  const output = await runScript(address, INSTALL, {
    action: 'install the SSH key',
    asRoot: false,
    input,
  });
  return !output.includes('unrestricted');
}
