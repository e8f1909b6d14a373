/** The logger interface of the main thread's components, which a pino logger satisfies. */
export type Log = {
  readonly debug: (fields: Readonly<Record<string, unknown>>, text: string) => void;
  readonly info: (fields: Readonly<Record<string, unknown>>, text: string) => void;
  readonly warn: (fields: Readonly<Record<string, unknown>>, text: string) => void;
  readonly error: (fields: Readonly<Record<string, unknown>>, text: string) => void;
};

const nothing = (): void => undefined;

/** Discards all messages, for tests and short-lived tools. */
export const silentLog: Log = { debug: nothing, info: nothing, warn: nothing, error: nothing };
