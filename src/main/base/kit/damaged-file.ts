/** A file of the state directory that is cut short, or holds what was never written to it. */
export class DamagedFileError extends Error {
  override readonly name = 'DamagedFileError';
  readonly path: string;
  readonly what: string;

  /** @param remedy what the operator can do about it */
  constructor(path: string, what: string, remedy: string, options?: ErrorOptions) {
    super(`${path} is damaged (${what}): ${remedy}`, options);
    this.path = path;
    this.what = what;
  }
}
