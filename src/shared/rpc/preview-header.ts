/** The header with which a call names its preview (PRV3). */

export const PREVIEW_HEADER = 'skein-preview';

type WithHeaders = { readonly header?: ((name: string) => readonly string[]) | undefined };

/** Undefined if the call names none. */
export const previewOfCall = ({ header }: WithHeaders): string | undefined =>
  header?.(PREVIEW_HEADER)[0];
