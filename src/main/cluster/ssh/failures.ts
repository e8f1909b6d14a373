/** Explains why ssh, or the command that it ran, failed. */
import { loginCommand, type SshAddress } from './address.ts';

export type Exit = { readonly code: number | undefined; readonly stderr: string };

/** ssh's exit code for its own errors. Any other code is the remote command's. */
export const SSH_FAILED = 255;
export const SSH_MISSING = 'skein: no ssh program';

export const lastLines = (text: string, count: number): readonly string[] =>
  text
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .slice(-count);

/** ssh skips a private key that it cannot use, and ends with the same error as for a wrong key. */
function keyProblem(stderr: string): string | undefined {
  const [, open] = /^Permissions \d+ for '(.+)' are too open/m.exec(stderr) ?? [];
  if (open !== undefined)
    return `ssh ignored the private key ${open}, because other users can read it; change its mode to 600`;
  const [, damaged, cause] = /^Load key "(.+)": ([^\r\n]+)/m.exec(stderr) ?? [];
  if (damaged !== undefined)
    return `ssh cannot load the private key ${damaged}: ${cause}. The file must be the whole private key, with LF line ends and a final newline`;
  const [, missing] =
    /(?:^no such identity:|Identity file) (.+?)(?::| not accessible)/m.exec(stderr) ?? [];
  return missing && `ssh cannot find the private key ${missing}`;
}

/** Undefined if ssh logged in and ran the command. */
export function sshFailure(address: SshAddress, { code, stderr }: Exit): string | undefined {
  if (code === undefined) return 'ssh was interrupted';
  if (code !== SSH_FAILED) return undefined;
  const login = `"${loginCommand(address)}"`;
  if (stderr.includes(SSH_MISSING)) return 'the ssh program is not installed; install OpenSSH';
  if (stderr.includes('IDENTIFICATION HAS CHANGED')) {
    return (
      "the host's key has changed. Either the host was reinstalled, or another machine answers " +
      `at its address. Run ${login} for the details`
    );
  }
  if (stderr.includes('Host key verification failed')) {
    return `the host's key is not known. Run ${login} once, and check the fingerprint before you accept it`;
  }
  const denied = /Permission denied \(.*\)|Too many authentication failures/.exec(stderr)?.[0];
  const key = denied === undefined ? undefined : keyProblem(stderr);
  if (key !== undefined) return `the host refused the login, and ${key}`;
  if (denied !== undefined) {
    return `the host refused the login: ${denied}. Check the user name and your key with ${login}. A token's key is also refused on a retired or demoted host, and once the token is removed or has expired`;
  }
  if (stderr.includes('timed out during banner exchange'))
    return 'the SSH server timed out; if a proxy or a jump host needs more time, set ConnectTimeout in ~/.ssh/config';
  const [last = 'the connection was closed'] = lastLines(stderr, 1);
  return last.replace(/^ssh: /, '').replace(/^connect to host \S+ (port \d+): /, 'SSH $1: ');
}

/** Why `skein dial-stdio` gave no connection. */
export function dialStdioFailure(address: SshAddress, exit: Exit): string {
  const ofSsh = sshFailure(address, exit);
  if (ofSsh !== undefined) return ofSsh;
  const isUnknown =
    exit.code === 127 && /skein: (?:command )?not found|(?:found|command): skein/.test(exit.stderr);
  // csh exits with 1.
  if (isUnknown || exit.stderr.includes('skein: Command not found.')) {
    return (
      'Skein is not installed on the host, or is not on the PATH of SSH commands. ' +
      'If the host was retired, use the address of another manager'
    );
  }
  if (exit.stderr.includes('"dial-stdio" is not a command')) {
    return "the host's version of Skein cannot be used over SSH; upgrade it";
  }
  if (/flags?\b.*--as\b/.test(exit.stderr)) {
    return "the host's version of Skein does not support the SSH keys of tokens; upgrade it";
  }
  const [last] = lastLines(exit.stderr, 1);
  return (
    last?.replace(/^Error: /, '') ??
    `the login ended with exit code ${exit.code} and did not run "skein dial-stdio"`
  );
}
