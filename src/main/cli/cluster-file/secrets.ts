/** References to files and variables, which keep secrets out of a cluster file. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, resolve } from 'node:path';
import { ConfigError } from '../../../shared/stack/problems.ts';
import { keys, matching, type Shape } from '../../../shared/stack/source/shapes.ts';
import type { Problem, SourcePosition } from '../../../shared/stack/source/tree.ts';
import { CommandError } from '../command-error.ts';
import { secretFile, trimLines } from '../keys/secret-file.ts';
import type { Note } from './section.ts';

export type Reference = {
  readonly key: string;
  readonly place: SourcePosition;
  readonly from: 'file' | 'environment';
  /** An absolute path, or the name of a variable. */
  readonly source: string;
};

/** The text is undefined if it is not available. */
export type Secret = Reference & { readonly text: string | undefined };

const sources = keys({
  file: matching(/^(?!https?:).+$/, 'a path'),
  environment: matching(/^[A-Za-z_]\w*$/, 'the name of a variable'),
});

export const reference: Shape<Reference> = {
  ...sources,
  read: (tree, { name: key, place, problems }) => {
    // These quote what was written, which may be the secret itself.
    const hidden: Problem[] = [];
    const { file, environment } = sources.read(tree, { name: key, place, problems: hidden }) ?? {};
    const path =
      file &&
      resolve(
        dirname(place.file),
        file.replace(/^~(?=\/)/, () => homedir()),
      );
    const [source, second] = [path, environment].filter((each) => each !== undefined);
    if (source !== undefined && second === undefined && hidden.length === 0)
      return { key, place, from: path === undefined ? 'environment' : 'file', source };
    const text = `"${key}": expected either { file: PATH } or { environment: VARIABLE }; keep the value itself out of this file`;
    problems.push({ ...place, text });
    return undefined;
  },
};

/** @throws ConfigError if the file exists, but is empty or cannot be read */
export async function readSecret(wanted: Reference): Promise<Secret> {
  const { key, place, from, source } = wanted;
  if (from === 'environment')
    return { ...wanted, text: trimLines(process.env[source] ?? '') || undefined };
  if (!existsSync(source)) return { ...wanted, text: undefined };
  const text = await secretFile(key, source).catch((error: unknown) => {
    if (!(error instanceof CommandError)) throw error;
    throw new ConfigError([{ ...place, text: error.message.replace(`--${key} `, '') }]);
  });
  if (text === '') throw new ConfigError([{ ...place, text: `"${key}": ${source} is empty` }]);
  return { ...wanted, text };
}

const absence = ({ from, source }: Reference): string =>
  from === 'file' ? `the file ${source} was not found` : `the variable ${source} is unset or empty`;

export const unavailable = (secrets: readonly Reference[]): ConfigError =>
  new ConfigError(
    secrets.map((each) => ({
      ...each.place,
      text: `"${each.key}" is needed, but ${absence(each)}`,
    })),
  );

/** @throws ConfigError if it is not available */
export function needed(secret: Secret): string {
  if (secret.text === undefined) throw unavailable([secret]);
  return secret.text;
}

export const notCompared = (subject: string, secret: Reference, cause = absence(secret)): Note => ({
  kind: 'note',
  subject,
  detail: `${secret.key} not compared: ${cause}`,
  uncompared: `${secret.key} of ${subject}`,
});

/** What an exported file has in place of a secret. */
export const placeholder = (...words: readonly string[]): { environment: string } => ({
  environment: words.join('_').replaceAll(/\W/g, '_').toUpperCase(),
});

/** The value of a flag that reads a file, in a command for the user. */
export const fileArgument = ({ from, source }: Reference): string =>
  from === 'file' ? source : '-';
