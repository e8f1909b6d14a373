/** The header with which a call names its preview (PRV3). */

export const PREVIEW_HEADER = 'skein-preview';

/** Names a stack that may be a preview or not. It stands for `PREVIEW_HEADER` with a pattern's token, and means nothing otherwise. */
export const STACK_HEADER = 'skein-stack';

type WithHeaders = { readonly header?: ((name: string) => readonly string[]) | undefined };

/** Undefined if the call names none. */
export const previewOfCall = (call: WithHeaders): string | undefined =>
  call.header?.(PREVIEW_HEADER)[0];

/** For the metadata of a call that is passed on. */
export const previewHeaders = (stack: string | undefined): Readonly<Record<string, string>> =>
  stack === undefined ? {} : { [PREVIEW_HEADER]: stack };
