/** What the table says about one label. */

/** `mount` is the volume of a mount, `engine` a node's engine, and `network driver` a network's driver options. */
export type Carrier =
  | 'service'
  | 'task'
  | 'container'
  | 'mount'
  | 'secret'
  | 'config'
  | 'network'
  | 'network driver'
  | 'node'
  | 'engine'
  | 'cluster'
  | 'Docker volume'
  | 'Docker network';

type Details = {
  /** Set if the key is a prefix: what the manual calls the rest, such as `TARGET`. */
  readonly suffix?: string;
  /**
   * The values that a deployer may set, by default none: any, the listed ones, numbers up to `max`, or the name
   * of its own stack. A `checked` label has a rule of its own in `src/main/runtime/tokens/deployer/`.
   */
  readonly deployer?: true | readonly string[] | { readonly max: number } | 'own-stack' | 'checked';
  /** The feature that managers need before the label may be set (`features.ts`). */
  readonly feature?: string;
  /** Set if only some values need the feature. */
  readonly needsFeature?: (value: string) => boolean;
  /** The engine label of the workers that implement it. */
  readonly worker?: string;
  /** The values, for a label that users may set. */
  readonly value?: string;
  /** Markdown, with links relative to `docs/reference/`. */
  readonly meaning: string;
};

export type Label = Details & { readonly key: string; readonly on: readonly Carrier[] };

export const label = <const Key extends string, const Given extends Details>(
  key: Key,
  on: readonly Carrier[],
  details: Given,
): Given & { readonly key: Key; readonly on: readonly Carrier[] } => ({ ...details, key, on });

export const isKeyOf = ({ key, suffix }: Label, candidate: string): boolean =>
  suffix === undefined ? candidate === key : candidate.startsWith(key);

/** Keeps a task off the nodes that would ignore the label. */
export const workerConstraint = ({ worker }: { readonly worker: string }): string =>
  `engine.labels.${worker}==true`;
