import { asCommandError, combined, CommandError, ExitCode } from '../command-error.ts';

/** Does something with each object that was named, one after the other: one failure spares the others. */
export async function eachReference(
  kind: string,
  references: readonly unknown[],
  handle: (reference: string) => Promise<void>,
): Promise<void> {
  if (references.length === 0) {
    throw new CommandError(`specify at least one ${kind}`, ExitCode.USAGE);
  }
  const failures: CommandError[] = [];
  for (const reference of references.map(String)) {
    try {
      await handle(reference);
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      failures.push(new CommandError(asCommandError(error)?.lines ?? error.message));
    }
  }
  if (failures.length > 0) throw combined(failures);
}
