// oxlint-disable-next-line typescript/unbound-method -- called on its text below
const { charCodeAt } = String.prototype;

/**
 * `text.charCodeAt(index)`, for hot loops. Strings have a dozen shapes in V8, and where more than four come by
 * it looks the method up anew for each character. So it does `length`: read that once, before the loop.
 */
export const codeUnit = (text: string, index: number): number => charCodeAt.call(text, index);
