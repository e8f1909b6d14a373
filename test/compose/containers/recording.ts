/** What the engine showed of a project on both platforms. It is saved as JSON, and compared without an engine. */
import type Docker from 'dockerode';
import type { Model } from './model.ts';

export type Inspection = {
  readonly containers: readonly Docker.ContainerInspectInfo[];
  readonly networks: readonly Docker.NetworkInspectInfo[];
  readonly volumes: readonly Docker.VolumeInspectInfo[];
};

/** What Skein serves itself, where Compose leaves it to the engine. */
export type Served = {
  /** As `ADDRESS:PUBLISHED:TARGET/PROTOCOL`. */
  readonly ports: readonly string[];
  /** By the name of the network's bridge. */
  readonly networks: Readonly<
    Record<string, { readonly name: string; readonly aliases: readonly string[] }>
  >;
};

export type Deployed = {
  readonly kind: 'deployed';
  readonly stack: string;
  readonly model: Model;
  readonly compose: Inspection;
  readonly skein: Inspection;
  /** By the service's full name. */
  readonly served: Readonly<Record<string, Served>>;
  /** What `skein stack deploy` printed. */
  readonly output: string;
  /** Of tasks that did not start, although Compose's containers do. */
  readonly errors: readonly string[];
};

export type Recording =
  | Deployed
  | {
      readonly kind: 'unsafe' | 'no stand-in' | 'fails under Compose' | 'refused by Skein';
      readonly output: string;
    };
