/** What each part of a cluster file provides, and what a plan consists of. */
import { ClientError } from '../../../shared/client/errors.ts';
import type { Json } from '../../../shared/spec/message-json.ts';
import { SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import type { Shape, Spot } from '../../../shared/stack/source/shapes.ts';
import { CommandError } from '../command-error.ts';
import type { Clients } from '../connection.ts';

export type Session = {
  readonly cluster: Clients;
  /** The file's context, for functions that connect by themselves. */
  readonly socket: string;
  /** Writes to standard error. */
  readonly err: (text: string) => void;
};

/** Something that `cluster apply` does. A `resend` sends a secret that cannot be compared, and is no difference. */
export type Change = {
  readonly kind: 'add' | 'change' | 'resend';
  /** Such as `alert team`. */
  readonly subject: string;
  readonly detail: string;
  /** The harm that it can do. */
  readonly danger?: string | undefined;
  readonly run: (session: Session) => Promise<void>;
  /** After `run`: whether it has only warned, so that the rest of the file is still applied. */
  readonly hasFailed?: () => boolean;
};

/** A difference that is left to the user, such as an object that only the cluster has. */
export type Leftover = {
  readonly kind: 'leftover';
  readonly subject: string;
  readonly detail: string;
  /** In the order in which to run them. */
  readonly commands: readonly string[];
};

export type Note = {
  readonly kind: 'note';
  readonly subject: string;
  readonly detail: string;
  /** What the last line of the apply lists as not compared, such as `url of alert team`. */
  readonly uncompared?: string;
};

export type Item = Change | Leftover | Note;

/** An item that needs only SSH, and so no leader. */
export type HostItem =
  | Exclude<Item, Change>
  | (Omit<Change, 'run'> & { readonly run: () => Promise<void> });

export type Section<Wanted> = {
  readonly shape: Shape<Wanted>;
  /**
   * Changes nothing.
   *
   * @param cluster undefined before the cluster exists
   * @throws ConfigError for what cannot be applied, such as a new object whose secret is not available
   */
  readonly plan: (wanted: Wanted, cluster: Clients | undefined) => Promise<readonly Item[]>;
  /** The section's value in an exported file; undefined to leave it out. */
  readonly export: (cluster: Clients) => Promise<Json | undefined>;
};

/** Converts a valid value with a command's parser, whose error becomes a problem of the file. */
export const converted = <T, U>(
  shape: Shape<T>,
  convert: (value: T, spot: Spot) => U,
): Shape<U> => ({
  ...shape,
  read: (tree, spot) => {
    const { name, place, problems } = spot;
    const count = problems.length;
    const value = shape.read(tree, spot);
    if (value === undefined || problems.length > count) return undefined;
    try {
      return convert(value, spot);
    } catch (error) {
      const isInvalid =
        error instanceof SyntaxProblem ||
        error instanceof CommandError ||
        error instanceof ClientError;
      if (!isInvalid) throw error;
      const cause = error.message.replace(/^--[\w-]+:? /, '');
      problems.push({ ...place, text: `"${name}": ${cause}` });
      return undefined;
    }
  },
});
