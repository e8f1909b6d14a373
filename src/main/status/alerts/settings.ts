/** Validates the settings of an alert. No message repeats the URL. */
import {
  ALERT_TYPES,
  ALERT_URL_LENGTH_MAX,
  isAlertType,
} from '../../../shared/model/monitoring/alerts.ts';
import { PROBLEM_CODES } from '../../../shared/model/monitoring/problems.ts';
import { durationMs } from '../../../shared/model/time.ts';
import type { AddAlertRequest } from '../../../shared/wire/gen/alerts.ts';
import { OUTAGE } from './core/outage.ts';

const CODES: readonly string[] = [OUTAGE, ...PROBLEM_CODES];
const DAY_MS = 86_400_000;
const NAME = /^[a-z0-9][\w.-]{0,63}$/i;

function urlProblem(text: string): string | undefined {
  if (text.length > ALERT_URL_LENGTH_MAX) {
    return `the URL is longer than the limit of ${ALERT_URL_LENGTH_MAX} characters`;
  }
  // The parser would silently join the lines of a file.
  const protocol = /\s/.test(text) ? undefined : URL.parse(text)?.protocol;
  if (protocol === 'https:' || protocol === 'http:') return undefined;
  return 'invalid URL; expected one URL that starts with https:// or http://';
}

export function settingsProblem(request: AddAlertRequest): string | undefined {
  const { name, url, type, after, only, heartbeat } = request;
  if (!NAME.test(name)) {
    return 'invalid name; use up to 64 letters, digits, "-", "_" and ".", starting with a letter or digit';
  }
  if (type !== '' && !isAlertType(type)) return `invalid type; use ${ALERT_TYPES.join(', ')}`;
  if (!only.every((code) => CODES.includes(code))) {
    return `unknown problem code; use ${CODES.join(', ')}`;
  }
  const afterMs = durationMs(after);
  if (afterMs < 0 || afterMs > DAY_MS) return 'the delay (--after) must be between 0s and 24h';
  const heartbeatMs = durationMs(heartbeat, DAY_MS);
  if (heartbeatMs < 10_000 || heartbeatMs > DAY_MS) {
    return 'the heartbeat interval must be between 10s and 24h';
  }
  return urlProblem(url);
}
