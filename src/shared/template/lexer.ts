/** A template's text as pieces: what stands for itself, and the tokens of each action. */
import { type Budget, ITEM_WORK } from './budget.ts';
import { fault, type TemplateError } from './error.ts';

const KINDS = ['path', 'variable', 'number', 'string', 'char', 'word', 'mark'] as const;
export type Token = {
  readonly kind: (typeof KINDS)[number];
  readonly text: string;
  /** Whether white space stands before it: operands need that between them, fields must not have it. */
  readonly isApart: boolean;
};
export type Piece = string | readonly Token[];

/** Letters as Go has them in names. */
const NAME = String.raw`[\p{L}_][\p{L}\p{Nd}_]*`;
const TOKEN = new RegExp(
  [
    String.raw`(?<space>\s*)(?:`,
    String.raw`(?<number>[+-]?(?:0[xXbBoO][\da-fA-F_]+|(?:\d[\d_]*(?:\.[\d_]*)?|\.\d[\d_]*)(?:[eE][+-]?\d+)?)(?![\p{L}\p{Nd}_.]))`,
    String.raw`|(?<path>(?:\.${NAME})+|\.)`,
    String.raw`|(?<variable>\$(?:[\p{L}\p{Nd}_]+)?)`,
    String.raw`|(?<string>"(?:\\.|[^"\\\n])*"|` + '`[^`]*`)',
    String.raw`|(?<char>'(?:\\.[^']*|[^'\\\n])')`,
    String.raw`|(?<word>${NAME})`,
    '|(?<mark>:=|[=,|()])',
    ')',
  ].join(''),
  'yu',
);
const END = /(\s+-)?\s*\}\}/y;
const COMMENT = /(-(?=\s))?\s*\/\*[^]*?\*\/\s*?(\s-)?\}\}/y;

/** @throws TemplateError for an action that does not end, or holds what no template has */
export function piecesOf(text: string, budget: Budget): readonly Piece[] {
  const pieces: Piece[] = [];
  let isTrimmed = false;
  for (let at = 0; ;) {
    const start = text.indexOf('{{', at);
    const literal = text.slice(at, start === -1 ? undefined : start);
    const trimsBefore = start !== -1 && /^-\s/.test(text.slice(start + 2, start + 4));
    const begun = isTrimmed ? trimStart(literal) : literal;
    pieces.push(trimsBefore ? trimEnd(begun) : begun);
    if (start === -1) return pieces;
    budget.work(ITEM_WORK);
    const action =
      commentAt(text, start + 2) ?? actionAt(text, start + (trimsBefore ? 3 : 2), budget);
    if (action.tokens !== undefined) pieces.push(action.tokens);
    isTrimmed = action.trimsAfter;
    at = action.end;
  }
}

/** What Go takes for white space here. */
const trimStart = (text: string): string => text.replace(/^[ \t\r\n]+/, '');
const trimEnd = (text: string): string => text.slice(0, text.length - trailing(text));

function trailing(text: string): number {
  let count = 0;
  while (' \t\r\n'.includes(text.at(-1 - count) ?? 'x')) count += 1;
  return count;
}

type Action = {
  /** Undefined for a comment. */
  readonly tokens?: readonly Token[];
  readonly end: number;
  readonly trimsAfter: boolean;
};

function commentAt(text: string, from: number): Action | undefined {
  COMMENT.lastIndex = from;
  const match = COMMENT.exec(text);
  return match === null
    ? undefined
    : { end: COMMENT.lastIndex, trimsAfter: match[2] !== undefined };
}

function actionAt(text: string, from: number, budget: Budget): Action {
  const tokens: Token[] = [];
  for (let at = from; ;) {
    END.lastIndex = at;
    const end = END.exec(text);
    if (end !== null) return { tokens, end: END.lastIndex, trimsAfter: end[1] !== undefined };
    budget.work(ITEM_WORK);
    TOKEN.lastIndex = at;
    const groups = TOKEN.exec(text)?.groups;
    const kind = KINDS.find((name) => groups?.[name] !== undefined);
    if (groups === undefined || kind === undefined) throw unexpected(text.slice(at));
    const isApart = tokens.length === 0 || groups['space'] !== '';
    tokens.push({ kind, text: groups[kind] ?? '', isApart });
    at = TOKEN.lastIndex;
  }
}

function unexpected(rest: string): TemplateError {
  const line = rest.trimStart().split('\n', 1)[0] ?? '';
  if (line === '' || !rest.includes('}}')) return fault('unclosed action');
  return fault(`unexpected "${line.split('}}', 1)[0]?.trim().slice(0, 40)}" in action`);
}
