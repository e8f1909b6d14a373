/** Sentences whose times each reader shows in its own zone. */
import { SentencePart } from '../../wire/gen/problems.ts';
import { millisOf, timestampOf } from '../time.ts';

/** A template tag. Its dates become times. */
export const sentence = (
  texts: TemplateStringsArray,
  ...values: readonly (string | Date)[]
): SentencePart[] =>
  texts.map((text, index) => {
    const value = values[index] ?? '';
    return typeof value === 'string'
      ? SentencePart.create({ text: text + value })
      : SentencePart.create({ text, time: timestampOf(value.getTime()) });
  });

export const sentenceText = (
  parts: readonly SentencePart[],
  timeText: (ms: number) => string,
): string => parts.map(({ text, time }) => text + (time ? timeText(millisOf(time)) : '')).join('');
