/** Reads the JSON of an ACME server, which may have any shape. */
import { AcmeError } from './error.ts';

const DETAIL_LENGTH_MAX = 500;

export const fieldOf = (json: unknown, name: string): unknown =>
  typeof json === 'object' && json !== null ? Reflect.get(json, name) : undefined;

/** Empty if the field is missing or not a string. */
export function textOf(json: unknown, name: string): string {
  const value = fieldOf(json, name);
  return typeof value === 'string' ? value : '';
}

export function listOf(json: unknown, name: string): readonly unknown[] {
  const value = fieldOf(json, name);
  return Array.isArray(value) ? value : [];
}

export function requiredText(json: unknown, name: string): string {
  const text = textOf(json, name);
  if (text === '') throw new AcmeError(`the ACME server's response has no "${name}"`);
  return text;
}

export const oneLine = (text: string): string =>
  text
    .slice(0, DETAIL_LENGTH_MAX)
    .replaceAll(/[\s\p{C}]+/gu, ' ')
    .trim();

export const problemType = (problem: unknown): string =>
  oneLine(textOf(problem, 'type').split(':').at(-1) ?? '');

/** The authority's own words in a problem document; empty if it is none. */
export function problemText(problem: unknown): string {
  const details = [problem, ...listOf(problem, 'subproblems')].map((each) =>
    textOf(each, 'detail'),
  );
  const detail = oneLine(details.filter((each) => each !== '').join(': '));
  const type = problemType(problem);
  return detail === '' || type === '' ? detail || type : `${detail} (${type})`;
}
