/** A plan: plain data that survives `JSON.stringify`, so it can be shown in one place and applied in another. */
import { policySubject } from '../../model/data/stack-policy.ts';
import type { DesiredCluster } from '../../stack/cluster-file.ts';
import type { SharedSource } from '../../stack/variable-uses.ts';
import type { VolumeProtection, VolumeSetting } from '../../stack/volume-settings.ts';
import type { Consequence } from '../../wire/gen/consequences.ts';
import type { RoomRequest } from '../../wire/gen/releases.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { Codec } from '../../wire/runtime.ts';
import type { RouteBaseline } from '../rollout/route-baseline.ts';
import type { MoveIn } from './move-in/plan.ts';
import type { Finding } from '../consequences/facts.ts';

/** What stack files describe. Services refer to networks, secrets and configs by name. */
export type DesiredStack = Pick<
  DesiredCluster,
  | 'owner'
  | 'networks'
  | 'volumes'
  | 'volumeProtections'
  | 'stackPolicy'
  | 'secrets'
  | 'configs'
  | 'services'
  | 'builtImages'
  | 'composeOnly'
  | 'inactiveProfiles'
  | 'mountOptions'
  | 'unsetValues'
  | 'serviceVariables'
  | 'usesStoredVariables'
> & {
  /** The services whose images this deploy builds, or would build if it were no dry run. */
  readonly building?: readonly string[];
  /** The built services that run a commit which the deploying checkout lacks. */
  readonly aheadOfCheckout?: readonly string[];
  /** Whether the files list the stack only by a pattern. */
  readonly isPreview?: boolean;
  /** The sources of variables that every checkout has alike: tracked env files, and the stored variables. */
  readonly sharedSources?: readonly SharedSource[];
  /** The services whose image was loaded again under its tag, each with the restart count that it had then. */
  readonly reloaded?: readonly { readonly name: string; readonly forceUpdate: number }[];
  /** The dangers that were found while the images were built and pinned. */
  readonly imageDangers?: readonly Finding[];
  /** The dangers of sending files. One with a volume as its `data` counts only if that volume gets other files. */
  readonly sentFileDangers?: readonly Finding[];
  /** Set if the deploy is limited to some services of the files. */
  readonly selection?: {
    readonly named: readonly string[];
    /** The stored specs of the files' other services, which stay as they are. */
    readonly others: readonly ServiceSpec[];
    /** The files' other services that are not deployed yet. */
    readonly pending?: readonly ServiceSpec[];
  };
};

export type ObjectKind = 'network' | 'volume' | 'secret' | 'config' | 'service';
export type PayloadKind = 'secret' | 'config';

/** What a deploy does to one object, for people. It holds no secret data and no values of variables. */
export type Change = {
  /** An object is kept when the stack has it, the files do not, and it is not removed. */
  readonly action: 'created' | 'updated' | 'removed' | 'kept' | 'unchanged';
  /** A `mount` is the source of a relative bind mount that the CLI sends, or replaces by a volume. */
  readonly kind: ObjectKind | 'mount';
  readonly name: string;
  /** What an update changes, or why the object is kept. */
  readonly details?: readonly string[];
};

/** Begins the detail that says what a failed release does to a new image. */
export const UPGRADE_LEAD = 'an upgrade: ';

export type RefusalCode =
  /** The spec is wrong by itself. */
  | 'invalid'
  /** The name belongs to an object of another stack, or of none. */
  | 'name-taken'
  /** The object exists, and this part of it cannot be changed. */
  | 'immutable'
  | 'port-taken'
  /** It refers to an object that does not exist, or to several. */
  | 'missing-reference'
  /** It conflicts with other objects: a subnet, the ingress network, a circle of dependencies, a volume's data. */
  | 'conflict'
  /** The managers or the nodes of this cluster cannot do it. */
  | 'unsupported';

export type Refusal = {
  readonly code: RefusalCode;
  readonly kind: ObjectKind;
  readonly name: string;
  /** A whole message, which names the object. */
  readonly text: string;
};

/** A protobuf message in base64. Unlike the JSON of `inspect`, this form loses nothing. */
export type EncodedSpec = string;

/** An object that the plan creates has a placeholder as its `id`, in its own step and in later ones. */
type Target = { readonly name: string; readonly id: string };

type VolumeStep = {
  /** The leader records that this stack's deploy has made the setting. */
  readonly stack?: string;
  /** The step changes only that record. */
  readonly onlyRecords?: true;
};

export type Step =
  | (VolumeStep &
      VolumeProtection & { readonly op: 'set-volume-settings'; readonly drops?: boolean })
  | (VolumeStep & VolumeSetting & { readonly op: 'set-volume-mode' })
  | (Target & {
      readonly op: 'create';
      readonly kind: PayloadKind | 'network' | 'service';
      readonly spec: EncodedSpec;
    })
  | (Target & {
      readonly op: 'relabel';
      readonly kind: PayloadKind;
      readonly version: number;
      readonly spec: EncodedSpec;
    })
  | (Target & {
      /**
       * `release-ports` stores the old spec without the ports that other services take over. `resume` stores
       * the same spec again, which restarts a paused update.
       */
      readonly op: 'update' | 'release-ports' | 'resume';
      readonly kind: 'service';
      /** The spec version that the plan was made from; -1 for a service without one. */
      readonly specVersion: number;
      /** Set if the update is the automatic rollback of a failed one. */
      readonly undoCause?: string;
      readonly spec: EncodedSpec;
    })
  | (Target & {
      /** Waits until the allocator has taken these ports, as `holderKey` writes them, from the service. */
      readonly op: 'await-ports';
      readonly kind: 'service';
      readonly ports: readonly string[];
    })
  | (Target & {
      readonly op: 'remove';
      readonly kind: PayloadKind | 'network' | 'service';
      /** The `specDigest` of a service as the plan found it. */
      readonly digest?: string;
      /** The next step waits until the service's tasks have stopped. */
      readonly awaitsTasks?: true;
    });

export type PlannedService = Target & {
  /** The plan does not touch it, so a rollback that it has behind it is no failure of this deploy. */
  readonly acceptsRollback: boolean;
  /** The `specDigest` of its stored spec. A plan has it for the services that it does not touch. */
  readonly digest?: string;
  readonly baseline?: RouteBaseline;
  /** Another service awaits its completion. */
  readonly awaitsCompletion?: boolean;
};

/** A part of a deploy that comes before its switch. Each list has names of services. */
export type Phase = {
  /** Their steps are applied. */
  readonly services: readonly string[];
  /** They converge before the next phase. */
  readonly awaits: readonly string[];
  /** The jobs among them. */
  readonly jobs: readonly string[];
  /** They are new, and should also listen before the next phase. */
  readonly areNew?: true;
};

/** One way in which services will not run as under Docker Compose. */
export type ComposeDifference = {
  readonly code: string;
  readonly services: readonly string[];
  readonly text: string;
  /** It is printed without its services. */
  readonly isGeneral?: true;
};

export type Plan = {
  /** A plan with refusals has no steps. */
  readonly refusals: readonly Refusal[];
  readonly changes: readonly Change[];
  /** In order. They contain the data of new secrets, and the variables and registry logins of services. */
  readonly steps: readonly Step[];
  /** Every service of the files. */
  readonly services: readonly PlannedService[];
  /** The jobs without a schedule that it runs, or whose unfinished run it waits for. Absent if there are none. */
  readonly jobs?: readonly string[];
  /** The steps of all other services come after these. Absent if no service waits for one of `jobs`. */
  readonly phases?: readonly Phase[];
  /** The pruned services that a release removes only when it has passed. Absent if there are none. */
  readonly retired?: readonly string[];
  /** The databases that it creates or updates. Absent if there are none. */
  readonly databases?: readonly string[];
  /** What its sent files need. Absent if it adds none. */
  readonly room?: RoomRequest;
  /** For a rollback, the jobs that later releases have run. */
  readonly undoneJobs?: readonly Target[];
  /** To be shown before the plan is applied. Absent if there are none. */
  readonly warnings?: readonly string[];
  /** Such as where new bind mounts find their directories. Absent if there is nothing to say. */
  readonly notes?: readonly string[];
  /** Present if the deploy lets a restored cluster start the stack, even if it has no step. */
  readonly startsRestored?: true;
  /** Absent if there are none. */
  readonly differences?: readonly ComposeDifference[];
  /** What has to happen on a host of Docker Compose before the steps. */
  readonly moveIn?: MoveIn;
  /** The warnings about which a user should be asked first. Absent if there are none. */
  readonly dangers?: readonly Pick<Consequence, 'code' | 'service' | 'text'>[];
};

/** What a step does, for `cannot ...`. */
export function stepText(step: Step): string {
  if (step.op === 'set-volume-mode') return `set the mode of volume ${step.name}`;
  if (step.op === 'set-volume-settings')
    return `set the copies and backups of ${policySubject(step.name)}`;
  const verb = step.op === 'create' || step.op === 'remove' ? step.op : 'update';
  return `${verb} ${step.kind} ${step.name}`;
}

export const encodeSpec = <T>(codec: Codec<T>, spec: T): EncodedSpec =>
  Buffer.from(codec.encode(spec)).toString('base64');

export const decodeSpec = <T>(codec: Codec<T>, text: EncodedSpec): T =>
  codec.decode(Buffer.from(text, 'base64'));
