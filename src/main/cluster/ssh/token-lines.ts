/** Which lines of an `authorized_keys` file belong to tokens, and what they should be (TOK25). */
import { authorizedLine, keyIn, keyText, type PublicKey } from './authorized-key.ts';

export type TokenKey = {
  readonly token: string;
  readonly fingerprint: string;
  /** Empty if only the fingerprint is stored. */
  readonly publicKey: string;
};

/** The lists are those of `SshHost` and `ReportSshHostRequest`. */
export type KeyStates = {
  readonly accepted: string[];
  readonly unknownKeys: string[];
  readonly unlimitedKeys: string[];
  readonly foundKeys: string[];
};

const LINE = /^restrict,command="skein dial-stdio --as ([\w.-]+) .*" (\S+ \S+)$/;

/** Only a line exactly as Skein writes it for this node. One that somebody has edited is theirs. */
function ownLine(line: string, socket: string): { token: string; key: PublicKey } | undefined {
  const [, token = '', text = ''] = LINE.exec(line) ?? [];
  const key = keyIn(text);
  if (key === undefined) return undefined;
  const forms = [authorizedLine(token, key), authorizedLine(token, key, socket)];
  return forms.includes(line) ? { token, key } : undefined;
}

/** Adds the lines of these keys, and removes those of other tokens. All other lines keep their bytes and order. */
export function withTokenLines(
  content: string,
  keys: readonly TokenKey[],
  socket: string,
): KeyStates & { readonly content: string } {
  const wanted = new Map(keys.map(({ token, fingerprint }) => [token, fingerprint]));
  const present = new Map<string, PublicKey>();
  const others: string[] = [];
  let kept = '';
  for (const whole of content.split(/(?<=\n)/)) {
    const own = ownLine(whole.replace(/\n$/, ''), socket);
    if (own !== undefined && wanted.get(own.token) !== own.key.fingerprint) continue;
    if (own !== undefined) present.set(own.token, own.key);
    else if (!/^\s*#/.test(whole)) others.push(whole);
    kept += whole;
  }

  const states: KeyStates = { accepted: [], unknownKeys: [], unlimitedKeys: [], foundKeys: [] };
  for (const { token, fingerprint, publicKey } of keys) {
    const key = present.get(token) ?? keyIn(publicKey);
    const isLimited = (line: string): boolean => line.includes(`skein dial-stdio --as ${token} `);
    // A second line would be ignored, or would lift a restriction such as from="...".
    const theirs = others.filter((line) => line.includes(key?.base64 ?? fingerprint));
    if (!theirs.every(isLimited)) states.unlimitedKeys.push(token);
    else if (theirs.length > 0) states.accepted.push(token);
    else if (key?.fingerprint === fingerprint) {
      states.accepted.push(token);
      if (publicKey === '') states.foundKeys.push(keyText(key));
      if (!present.has(token))
        kept += `${kept === '' || kept.endsWith('\n') ? '' : '\n'}${authorizedLine(token, key, socket)}\n`;
    } else states.unknownKeys.push(token);
  }
  return { ...states, content: kept };
}
