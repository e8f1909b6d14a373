/** The changes of an alert's stored state. Each returns the same object if nothing changes. */
import {
  AlertItem,
  type AlertMessage,
  type AlertState,
} from '../../../../shared/wire/gen/alerts.ts';
import { NAMED_MAX } from './failures.ts';
import { ADDRESSES_MAX } from './items.ts';

/** The limit of one alert's open problems, and of the recoveries that it remembers. */
export const OPEN_MAX = 500;

/** A problem that returns within this time after its recovery is flapping. */
export const FLAP_MEMORY_MS = 3_600_000;

const withoutResolved = ({ open }: AlertState, { resolved }: AlertMessage): AlertItem[] => {
  const keys = new Set(resolved.map(({ key }) => key));
  return open.filter(({ key }) => !keys.has(key));
};

export const queued = (state: AlertState, pending: AlertMessage): AlertState => ({
  ...state,
  pending,
});

/** It can last for months, and nobody can end it sooner. Without heartbeats, an outage would go unnoticed meanwhile. */
const isOfStoredTimes = ({ code, kind }: AlertItem): boolean =>
  code === 'clock' && kind === 'cluster';

export const allowsHeartbeats = ({ open, pending }: AlertState): boolean =>
  open.every(isOfStoredTimes) && pending === undefined;

/** Any delivered message, also a test or a heartbeat, shows that the webhook works. */
export function delivered(state: AlertState, message: AlertMessage, nowMs: number): AlertState {
  const working = state.error === '' ? state : { ...state, error: '', failingSinceMs: 0 };
  if (state.pending?.id !== message.id) return working;
  return { ...recorded(working, message, nowMs), deliveredMs: nowMs };
}

/** An outage that is sent again keeps its beginning, and what its earlier messages have named. */
function joined(old: AlertItem | undefined, item: AlertItem): AlertItem {
  if (old === undefined) return item;
  return {
    ...old,
    addresses: [...new Set([...item.addresses, ...old.addresses])].slice(0, ADDRESSES_MAX),
    named: [...new Set([...old.named, ...item.named])].slice(0, NAMED_MAX),
  };
}

/** Opens and closes the problems of the pending message. */
export function recorded(state: AlertState, message: AlertMessage, nowMs: number): AlertState {
  const earlier = new Map(withoutResolved(state, message).map((item) => [item.key, item]));
  const firing = message.firing.map((item) => ({
    ...joined(earlier.get(item.key), item),
    dependentAddresses: [],
    tasks: 0,
    reason: '',
    command: '',
    next: '',
  }));
  const changed = new Set([...firing, ...message.resolved].map(({ key }) => key));
  const recent = [
    ...state.recent.filter(
      ({ key, endedMs }) => !changed.has(key) && nowMs - endedMs < FLAP_MEMORY_MS,
    ),
    ...message.resolved.map(({ key, flaps }) => AlertItem.create({ key, flaps, endedMs: nowMs })),
  ];
  return {
    ...state,
    open: [...earlier.values().filter(({ key }) => !changed.has(key)), ...firing],
    recent: recent.slice(-OPEN_MAX),
    pending: undefined,
  };
}

export function forgotten(state: AlertState, checksums: readonly number[]): AlertState {
  const open = state.open.map((item) => ({
    ...item,
    named: item.named.filter((each) => !checksums.includes(each)),
  }));
  return { ...state, open };
}

export function failed(state: AlertState, error: string, nowMs: number): AlertState {
  if (state.error === error) return state;
  return { ...state, error, failingSinceMs: state.error === '' ? nowMs : state.failingSinceMs };
}

/** Gives up on the pending message. Those of its problems that still exist become due again. */
export function dropped(state: AlertState): AlertState {
  if (state.pending === undefined) return state;
  return { ...state, open: withoutResolved(state, state.pending), pending: undefined };
}
