/** How the image of a Compose service is built. */
import { imageComponent } from '../spec/image-names.ts';
import type { LocalProject } from './outside.ts';

/** `OS/ARCHITECTURE[/VARIANT]`. */
export const PLATFORM = /^[a-z]+\/\w+(?:\/[\w.]+)?$/;

/** Begins a context that is an image. */
export const IMAGE_CONTEXT = 'docker-image://';

/** The local name of a build without `image`, as with Docker Compose. */
export const defaultImage = (stack: string, key: string): string =>
  `${imageComponent(stack)}-${imageComponent(key)}`;

export type BuildSecret = { readonly id: string } & (
  | { readonly file: string }
  | { readonly value: string }
);

/** The inputs of `docker build`. Paths are absolute. */
export type Recipe = {
  /** A directory, or the URL of a Git repository or an archive. */
  readonly context: string;
  /** Relative only if the context is a URL. */
  readonly dockerfile: string | undefined;
  readonly dockerfileInline: string | undefined;
  readonly target: string | undefined;
  readonly network: string | undefined;
  /** Each is `NAME=VALUE`. */
  readonly args: readonly string[];
  readonly labels: readonly string[];
  readonly additionalContexts: readonly string[];
  readonly secrets: readonly BuildSecret[];
  /** Each is `ID` or `ID=PATH`. */
  readonly ssh: readonly string[];
  readonly cacheFrom: readonly string[];
  readonly noCache: boolean;
  readonly pull: boolean;
};

export type Build = {
  /** The service's name in the file. */
  readonly key: string;
  /** The service's name in the cluster. */
  readonly service: string;
  /** The image's name in the cluster's store, such as `shop/web`. */
  readonly repository: string;
  /** The image's name in the local Docker Engine: `image`, or `shop-web:latest` as with Docker Compose. */
  readonly image: string;
  readonly hasImageKey: boolean;
  /** In a preview: the file's `image`, which this build replaces. */
  readonly replaces?: string;
  /** Set if it is built only when no registry has `image`, with the warnings to print then. */
  readonly unlessPulled?: { readonly notes: readonly string[] };
  /** Such as `linux/arm64`. Empty if the nodes decide. */
  readonly platforms: readonly string[];
  /** The service's own `platform`. */
  readonly platform?: string;
  readonly recipe: Recipe;
  /** The service that has the `build` key, and the absolute paths of the Compose files that set a part of it. */
  readonly written: { readonly key: string; readonly files: readonly string[] };
  readonly project: LocalProject;
};

/** Which services with a `build` key are always built: those without `image` or with `pull_policy: build`, or all. */
export type BuildScope = 'without-image' | 'all';
