/** What placement knows of a node, and of a task's spec. */
import type { ConstraintSubject } from './constraints.ts';
import type { NetworkLimit, NetworkNode } from './network-limits.ts';
import type { Plugin } from '../nodes/plugins.ts';
import type { HostNeeds } from './host-needs.ts';

/** A reservation of a generic resource. */
export type GenericRequest = { readonly kind: string; readonly count: number };

/** What a node offers of one kind: a set of names, or, when `names` is empty, a number. */
export type GenericOffer = {
  readonly kind: string;
  readonly names: readonly string[];
  readonly count: number;
};

/** What a task holds of one kind: these names, or, when `names` is empty, a count. */
export type GenericClaim = GenericOffer;

export type Platform = { readonly os: string; readonly architecture: string };

/** What placement knows of a node. */
export type NodeFacts = {
  readonly subject: ConstraintSubject;
  /** READY and ACTIVE: it may be given new tasks. */
  readonly available: boolean;
  /** Present if only a drain keeps it from being available. */
  readonly isDrained?: true;
  /** False if the node reported no platform; it then fits no task that requires one. */
  readonly hasPlatform: boolean;
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly GenericOffer[];
  /** Undefined if the node described no engine; it is then assumed to have every plugin. */
  readonly plugins: readonly Plugin[] | undefined;
  /** Absent for a node that runs no containers. */
  readonly network?: NetworkNode;
};

/** The filters and preferences of a task spec. */
export type Profile = {
  /** As the user wrote them. If one does not parse, all are ignored. */
  readonly constraints: readonly string[];
  readonly platforms: readonly Platform[];
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly GenericRequest[];
  /** The placement preferences, outermost first. */
  readonly preferences: readonly string[];
  /** Maximum active and leaving tasks of the service per node; 0 for no limit. */
  readonly replicasMax: number;
  /** Published host ports, each as `hostPort(protocol, port)`. */
  readonly hostPorts: readonly number[];
  /** Required plugins, of type `Volume`, `Network` or `Log`. */
  readonly plugins: readonly Plugin[];
  /** The required executor; '' for any. */
  readonly runtime: string;
  /** Ids of the only nodes that have the task's data; absent for any node. */
  readonly homes?: readonly string[];
  /** ID of the node that has data which the task would leave behind on any other. */
  readonly dataNode?: string;
  /** Present if the task may run on a home that is drained, because its data has yet to move. */
  readonly outlastsDrain?: true;
  readonly networkLimits?: readonly NetworkLimit[];
  /** Absent for a task that needs no devices or privileges. */
  readonly host?: HostNeeds;
};

/** One number for a protocol (0 TCP, 1 UDP, 2 SCTP) and a port. */
export function hostPort(protocol: number, port: number): number {
  return protocol * 65_536 + port;
}
