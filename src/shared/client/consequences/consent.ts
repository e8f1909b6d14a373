/** Decides whether a change may be made without asking, for every client that writes services (CHG21). */
import type { Consequence } from '../../wire/gen/consequences.ts';
import { ClientError } from '../errors.ts';

export type ConsentOptions = {
  /** Without this, a dangerous change is refused. */
  readonly acceptsDangers?: boolean;
};

type Dangers = readonly Pick<Consequence, 'code' | 'text'>[];

/** Compose starts stopped services too, so that only warns. */
export const textsNeedingConsent = (dangers: Dangers = []): string[] =>
  dangers.flatMap(({ code, text }) => (code === 'started' ? [] : text));

/** @throws ClientError `refused` with the dangers that the caller has not accepted */
export function requireConsent(dangers: Dangers | undefined, options: ConsentOptions): void {
  const texts = options.acceptsDangers === true ? [] : textsNeedingConsent(dangers);
  if (texts.length > 0)
    throw new ClientError('refused', [...texts, 'set acceptsDangers to make the change anyway']);
}

/** A preview's data and code are expendable, so only its routes are at risk (CHG57). */
export const endangersPreview = ({ code }: Pick<Consequence, 'code'>): boolean =>
  code === 'unprotected';

export const inPreview = <Found extends Consequence>(found: Found): Found =>
  endangersPreview(found) ? found : { ...found, dangerous: false };
