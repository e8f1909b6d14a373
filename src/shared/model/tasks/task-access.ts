/** Exec, copy and port forwarding: one shape of call from the manager's API down to the executor. */
import type { AccessRequest, AccessResponse, AccessStart } from '../../wire/gen/access.ts';
import { LABELS } from '../labels/table.ts';

export type AccessKind = 'Attach' | 'Exec' | 'CopyFrom' | 'CopyTo' | 'Forward';

export type AccessCall = {
  readonly kind: AccessKind;
  readonly start: AccessStart;
  /** The requests after the first. It throws if the call is cancelled before their end. */
  readonly input: AsyncIterable<AccessRequest>;
  /** Aborted when the call is over, however it ended. */
  readonly signal: AbortSignal;
};

export type AccessOutput = AsyncIterable<Partial<AccessResponse>>;

/** Carries out a call. It produces output only as fast as it is read. Error messages are for the user. */
export type Access = (call: AccessCall) => AccessOutput;

/** A call as managers and main threads pass it on: its `AccessRequest`s and `AccessResponse`s stay encoded. */
export type EncodedCall = Omit<AccessCall, 'input'> & { readonly input: AsyncIterable<Uint8Array> };
export type EncodedAccess = (call: EncodedCall) => AsyncIterable<Uint8Array>;

export const ACCESS_LIMITS = {
  /** Of the data in one request. */
  chunkBytes: 64 << 10,
  callsPerNode: 256,
  /** Between SIGHUP and SIGKILL after a hang-up. */
  killAfterMs: 3000,
} as const;

/** A service label. `false` forbids exec, copy and port forwarding. */
export const EXEC_LABEL = LABELS.exec.key;

/** A mistyped value forbids too. */
export const allowsAccess = (labels: Readonly<Record<string, string>>): boolean =>
  (labels[EXEC_LABEL] ?? 'true') === 'true';

/** Why a copy neither replaces nor follows a symbolic link that the user has named. */
export const linkRefusal = (path: string, leadsTo: string): string =>
  `${path} is a symbolic link to ${leadsTo}; name that path instead`;
