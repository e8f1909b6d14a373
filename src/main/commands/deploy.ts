/** `skein deploy`. */
import { StackDeployCommand } from './stack/deploy.ts';

export class DeployCommand extends StackDeployCommand {
  static override summary = 'Deploy the Compose project (short for "stack deploy")';

  protected override readonly words = ['deploy'];
}
