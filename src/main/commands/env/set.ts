/** `skein env set`. */
import { isUtf8 } from 'node:buffer';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { variableProblem, VARIABLES_BYTES_MAX } from '../../../shared/model/variables.ts';
import { VariablesCommand, variablesFlags } from '../../cli/base-commands/variables-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { askHidden } from '../../cli/terminal/hidden-prompt.ts';

export class EnvSetCommand extends VariablesCommand {
  static override summary = 'Store one variable for a stack';
  static override description =
    'Asks for the value, or reads it from standard input, so that it is in no shell history or process list. ' +
    'The value is stored literally, and one of a single line loses its final line break. Services change only with the next deploy.';
  static override examples = [
    '<%= config.bin %> <%= command.id %> STRIPE_KEY',
    '<%= config.bin %> <%= command.id %> --yes SIGNING_KEY < ~/shop-keys/key.pem',
  ];

  static override args = { name: argument('Name of the variable') };
  static override flags = { ...variablesFlags, ...yesFlag };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(EnvSetCommand);
    const { name } = args;
    const problem = name.includes('=')
      ? 'give only its name; the command asks for the value, or reads standard input'
      : variableProblem({ name, value: '' });
    if (problem !== undefined)
      throw new CommandError(`cannot set the variable: ${problem}`, ExitCode.USAGE);
    const selection = await this.selectVariables(flags);
    const bytes = process.stdin.isTTY
      ? Buffer.from(await askHidden(`Value of ${name}: `, VARIABLES_BYTES_MAX))
      : await this.terminal.read(VARIABLES_BYTES_MAX);
    const value = this.#valueIn(bytes, name);
    // A password manager that fails prints nothing.
    if (value === '') {
      throw new CommandError(
        `cannot set ${name}: no value was given; to store an empty one, import the line "${name}="`,
      );
    }
    await this.store(selection, [{ name, value }], flags);
  }

  #valueIn(bytes: Buffer, name: string): string {
    if (bytes.length > VARIABLES_BYTES_MAX) {
      throw new CommandError(
        `cannot set ${name}: the value exceeds the limit of ${sizeText(VARIABLES_BYTES_MAX)}; put it into a secret`,
      );
    }
    if (!isUtf8(bytes)) throw new CommandError(`cannot set ${name}: the value is not UTF-8 text`);
    return new TextDecoder().decode(bytes).replace(/^([^\r\n]*)\r?\n$/, '$1');
  }
}
