import { asCommandError, combined, CommandError, ExitCode } from '../command-error.ts';

/** Does something with each object that was named, one after the other: one failure spares the others, but Ctrl-C ends all. */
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
      const known = asCommandError(error);
      if (known?.exitCode === ExitCode.INTERRUPTED) throw combined([known, ...failures]);
      failures.push(new CommandError(known?.lines ?? error.message));
    }
  }
  if (failures.length > 0) throw combined(failures);
}
