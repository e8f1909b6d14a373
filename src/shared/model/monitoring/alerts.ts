/** What managers and clients both know about alerts. */
import type { Alert } from '../../wire/gen/alerts.ts';
import { millisOf } from '../time.ts';

export const ALERT_TYPES = ['json', 'slack', 'discord', 'ntfy', 'monitor'] as const;

export type AlertType = (typeof ALERT_TYPES)[number];

export const isAlertType = (text: string): text is AlertType =>
  ALERT_TYPES.some((type) => type === text);

/** A monitor gets only heartbeats, by default at this interval. */
export const MONITOR_HEARTBEAT_MS = 60_000;

export const ALERT_URL_LENGTH_MAX = 2048;

export const MUTE_DAYS_MAX = 30;

export const isMuted = ({ mutedUntil }: Alert, nowMs: number): boolean =>
  mutedUntil !== undefined && millisOf(mutedUntil) > nowMs;
