/** Warnings that a command looks up after its change is stored. */
import { isGone } from '../../shared/client/outage.ts';

/** A manager that restarts just then must not fail the command, so the result says what was not checked. */
export async function advice(subject: string, lookUp: Promise<string>): Promise<string> {
  try {
    return await lookUp;
  } catch (error) {
    if (!isGone(error)) throw error;
    return `Warning: the change is stored, but its ${subject} were not checked: ${error.message}\n`;
  }
}
