/** `skein rollback`. */
import { StackRollbackCommand } from './stack/rollback.ts';

export class RollbackCommand extends StackRollbackCommand {
  static override summary = 'Return to an earlier release (short for "stack rollback")';
}
