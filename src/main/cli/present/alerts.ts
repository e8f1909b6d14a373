/** Alerts in tables and as JSON. */
import { Flags } from '@oclif/core';
import { isMuted } from '../../../shared/model/monitoring/alerts.ts';
import { durationText, millisOf } from '../../../shared/model/time.ts';
import { type Json, timeText } from '../../../shared/spec/message-json.ts';
import type { Alert, AlertStatus } from '../../../shared/wire/gen/alerts.ts';
import { ageText } from './age.ts';
import type { Column } from './table.ts';

export const textOrJsonFlag = Flags.string({
  description: 'Output format',
  options: ['text', 'json'],
  default: 'text',
});

const timeJson = (time: Alert['createdAt']): Json => (time === undefined ? null : timeText(time));

export const alertJson = (alert: Alert, nowMs: number): Readonly<Record<string, Json>> => ({
  name: alert.name,
  type: alert.type,
  after: durationText(alert.after),
  only: alert.only,
  heartbeat: alert.heartbeat === undefined ? null : durationText(alert.heartbeat),
  createdAt: timeJson(alert.createdAt),
  mutedUntil: isMuted(alert, nowMs) ? timeJson(alert.mutedUntil) : null,
});

export const alertStatusJson = (status: AlertStatus, nowMs: number): Json => ({
  ...alertJson(status.alert, nowMs),
  open: status.open,
  pending: status.pending,
  deliveredAt: timeJson(status.deliveredAt),
  error: status.error || null,
  failingSince: timeJson(status.failingSince),
});

function statusText({ alert, error, failingSince }: AlertStatus, nowMs: number): string {
  const parts = [
    isMuted(alert, nowMs) && `muted for ${ageText(millisOf(alert.mutedUntil) - nowMs)}`,
    error !== '' && `failing for ${ageText(nowMs - millisOf(failingSince))}: ${error}`,
  ];
  return parts.filter((part) => part !== false).join('; ') || 'active';
}

function lastSentText({ alert, deliveredAt }: AlertStatus, nowMs: number): string {
  // A monitor gets only heartbeats, whose times the cluster does not store.
  if (alert.type === 'monitor') return 'not recorded';
  return deliveredAt === undefined ? 'never' : `${ageText(nowMs - millisOf(deliveredAt))} ago`;
}

export const alertColumns = (nowMs: number): readonly Column<AlertStatus>[] => [
  { title: 'NAME', cell: ({ alert }) => alert.name },
  { title: 'TYPE', cell: ({ alert }) => alert.type },
  { title: 'AFTER', cell: ({ alert }) => durationText(alert.after) },
  { title: 'ONLY', cell: ({ alert }) => alert.only.join(',') },
  {
    title: 'HEARTBEAT',
    cell: ({ alert }) => (alert.heartbeat === undefined ? '' : durationText(alert.heartbeat)),
  },
  { title: 'OPEN', cell: ({ open }) => String(open.length) },
  { title: 'LAST SENT', cell: (status) => lastSentText(status, nowMs) },
  { title: 'STATUS', cell: (status) => statusText(status, nowMs) },
];
