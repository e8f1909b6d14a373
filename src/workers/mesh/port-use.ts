/** The contract between a published port and the listeners of its protocol. */
import type { ServedPort } from '../../shared/host/peers/core/backends.ts';
import type { Dialler } from '../../shared/host/peers/dial.ts';
import type { Listeners } from '../../shared/host/listeners/listeners.ts';
import type { LocalAddresses } from './local-addresses.ts';
import type { PortLimits } from '../../shared/host/peers/port-limits.ts';
import type { Traffic } from '../../shared/host/peers/traffic.ts';

/** What all ports of a node share. */
export type PortHost = {
  readonly publish: readonly string[];
  readonly dialler: Dialler;
  readonly listeners: Listeners;
  readonly limits: PortLimits;
  readonly traffic: Traffic;
  readonly addresses: LocalAddresses;
  /** Called when a port has begun to listen, or has failed to. */
  readonly onChange: () => void;
};

/** What a protocol's listener needs of its port. */
export type PortUse = {
  /** The leader's latest description of the port. */
  readonly served: () => ServedPort;
  readonly host: PortHost;
  readonly counters: { connections: number; bytes: number; refused: number };
};

/** An open listener. */
export type Listening = {
  close(): void;
  /** What does not work although it listens. */
  readonly problem?: string;
};
