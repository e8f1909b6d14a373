/** `skein secret create`. */
import { Flags } from '@oclif/core';
import { secretProblems } from '../../../shared/model/checks/payload-checks.ts';
import type { Problems } from '../../../shared/model/checks/problem.ts';
import { SecretSpec } from '../../../shared/wire/gen/specs.ts';
import {
  type NewPayload,
  payloadArguments,
  PayloadCreateCommand,
  payloadFlags,
} from '../../cli/base-commands/payload-command.ts';
import type { Control } from '../../../shared/client/cluster.ts';

export class SecretCreateCommand extends PayloadCreateCommand {
  static override summary = 'Create a secret from a file, standard input or a secret driver';
  static override description =
    'A secret driver is a plugin that must be installed on every manager. The manager ' +
    'requests the value from the driver when it assigns a task.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> key ~/shop-keys/key.txt',
    '<%= config.bin %> <%= command.id %> --driver vault --label path=web/key key',
  ];

  static override args = payloadArguments;
  static override flags = {
    ...payloadFlags,
    driver: Flags.string({
      char: 'd',
      description: 'Secret driver plugin that provides the value',
    }),
  };

  override async run(): Promise<void> {
    await this.make(await this.parse(SecretCreateCommand));
  }

  protected override problems(spec: NewPayload): Problems {
    return secretProblems(SecretSpec.create(spec));
  }

  protected override async create(control: Control, spec: NewPayload): Promise<string> {
    return (await control.CreateSecret({ spec })).secret?.id ?? '';
  }
}
