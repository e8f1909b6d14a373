/** Which files hold a text that nobody is to read there, however it is written. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { codeOf } from '../../src/shared/kit/why.ts';

/** What stands in base64 for `bytes` that follow `before` others: the letters that these alone decide. */
function base64At(bytes: Buffer, before: number): string {
  const text = Buffer.concat([Buffer.alloc(before), bytes]).toString('base64');
  return text.slice(Math.ceil((before * 8) / 6), Math.floor(((before + bytes.length) * 8) / 6));
}

/** The forms in which a text can be found again. */
function formsOf(text: string | Uint8Array): readonly (readonly [string, Buffer])[] {
  const bytes = Buffer.from(text);
  const base64 = [0, 1, 2].map((before) => base64At(bytes, before));
  const hex = bytes.toString('hex');
  return [
    ['plain', bytes],
    ['UTF-16', Buffer.from(bytes.toString(), 'utf16le')],
    ...[hex, hex.toUpperCase()].map((form) => ['hex', Buffer.from(form)] as const),
    ...base64.flatMap((form) => [
      ['base64', Buffer.from(form)] as const,
      ['base64url', Buffer.from(form.replaceAll('+', '-').replaceAll('/', '_'))] as const,
    ]),
  ];
}

/** `file: form` of each file that tells one of the texts: the one of this path, or those below it. */
export function filesContaining(
  path: string,
  ...texts: readonly (string | Uint8Array)[]
): readonly string[] {
  const forms = texts.flatMap(formsOf);
  const files = filesAt(path);
  try {
    return files.flatMap((file) => {
      const content = readFileSync(file);
      const found = forms.filter(([, form]) => content.includes(form)).map(([name]) => name);
      return [...new Set(found)].map((name) => `${file}: ${name}`);
    });
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error;
    // A running node has renamed a file, so its content is under a name that may have been read already.
    return filesContaining(path, ...texts);
  }
}

function filesAt(path: string): readonly string[] {
  if (statSync(path).isFile()) return [path];
  return readdirSync(path, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}
