/** Why a client has rolled an update back. Like a stall, it is appended to the status message, and only displayed. */
import type { UpdateStatus } from '../../wire/gen/types.ts';
import { withStall } from './update-stall.ts';

const MARKER = '; cause: ';
const CAUSE_MAX = 600;

export function withCause(message: string, cause: string): string {
  // A semicolon could start a marker.
  const text = cause.slice(0, CAUSE_MAX).replaceAll(';', ',').replaceAll(/\p{C}/gu, ' ');
  return text === '' ? message : message + MARKER + text;
}

/** Empty if the status has none. */
export function rollbackCauseOf(status: UpdateStatus | undefined): string {
  if (status === undefined) return '';
  return withStall(status, undefined).message.split(MARKER)[1] ?? '';
}
