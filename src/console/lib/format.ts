/** Numbers and times as the console shows them. An unknown figure is a dash, never zero. */
import { sizeText } from '../../shared/kit/size-text.ts';

export const UNKNOWN = '–';

type Figure = number | null | undefined;

export const isKnown = (value: Figure): value is number => typeof value === 'number';

const COUNT = new Intl.NumberFormat('en');

export const count = (value: number): string => COUNT.format(value);

export const plural = (value: number, noun: string): string =>
  `${count(value)} ${noun}${value === 1 ? '' : 's'}`;

export const bytes = (value: Figure): string =>
  isKnown(value) ? sizeText(value, 'spaced') : UNKNOWN;

/** A number of CPUs, in the unit of `--limit-cpu`. */
export function cpus(value: Figure): string {
  if (!isKnown(value)) return UNKNOWN;
  if (value > 0 && value < 0.005) return '<0.01';
  return Number.isInteger(value) ? String(value) : value.toFixed(value < 10 ? 2 : 1);
}

export const rate = (value: Figure): string =>
  isKnown(value) ? (value < 10 ? String(value) : count(Math.round(value))) : UNKNOWN;

export const milliseconds = (value: Figure): string =>
  isKnown(value) ? `${rate(value)} ms` : UNKNOWN;

export function duration(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * 86_400) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86_400)} days`;
}

export const ago = (ms: number, nowMs: number): string =>
  nowMs - ms < 5000 ? 'just now' : `${duration(nowMs - ms)} ago`;

const pad = (value: number, width = 2): string => String(value).padStart(width, '0');

/** The local time of day, such as `09:41:07`. */
export function clock(ms: number): string {
  const date = new Date(ms);
  return `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}`;
}

export const preciseClock = (ms: number): string => `${clock(ms)}.${pad(Math.floor(ms) % 1000, 3)}`;

/** The local date, such as `2026-01-31`. */
export function day(ms: number): string {
  const date = new Date(ms);
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
}

export const dateTime = (ms: number): string => `${day(ms)} ${clock(ms)}`;

export const shortId = (id: string): string => id.slice(0, 12);

/** Leaves text unchanged that starts with a name or a path, such as `web.1` or `compose.yaml`. */
export const capitalize = (text: string): string =>
  /^\S*(?:[_/\d]|\.\w)/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1);

export const messageOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);
