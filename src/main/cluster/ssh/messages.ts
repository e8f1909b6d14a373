/** What ssh prints during a login, such as a sign-in URL. The CLI shows it; the library prints nothing. */
let show: ((text: string) => void) | undefined;

export function showSshMessagesWith(write: typeof show): void {
  show = write;
}

/** A banner is the host's text, so it may not control the terminal. */
export function showMessages(text: string): void {
  if (text !== '') show?.(text.replaceAll(/(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu, ''));
}
