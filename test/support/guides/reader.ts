/** Follows a guide on the lab's laptop. Steps run in the page's order, also those that the test does not name. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { until } from '../until.ts';
import { ComposeFiles } from './compose-files.ts';
import type { GuideLab } from './lab.ts';
import { readGuide, type Step, stepsIn, stepsToRun } from './pages.ts';

export type Expected = {
  readonly code?: number;
  readonly prints?: RegExp;
  /** Repeats the command until it gives the expected result. */
  readonly waits?: boolean;
  /** The page announces a dangerous change, which is confirmed. Any other deploy or rollback fails if it has one. */
  readonly isDangerous?: boolean;
  /** Variables for this command, as `NAME=value` words of the shell. */
  readonly env?: string;
};

const WAIT_MS = 180_000;
const DEPLOYS = /skein (?:stack )?(?:deploy|rollback)(?!.*--refuse-dangerous)/;
const ASKS =
  /skein (?:backup resume|volume failover|volume reset|volume rm|node retire|backup restore|cluster apply)(?!.*--yes)/;
/** There is no registry to ask, and the certificates are from the cluster's own authority. */
const ENVIRONMENT = 'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1 CURL_CA_BUNDLE=$HOME/root.pem';

export class Reader {
  readonly lab: GuideLab;
  /** The values of words in capitals, such as NODE. */
  readonly placeholders = new Map<string, string>();
  readonly #log: (text: string) => void;
  #files = new ComposeFiles();
  #directory = '.';
  #page = '';
  #steps: Step[] = [];

  constructor(lab: GuideLab, log: (text: string) => void) {
    this.lab = lab;
    this.#log = log;
  }

  /** `prose` does what the page asks for between its blocks, and checks what it promises. */
  async follow(name: string, prose?: (reader: Reader) => Promise<void>): Promise<void> {
    this.#log(`# ${name}.md`);
    this.#page = readGuide(name);
    this.#steps = [...stepsToRun(name)];
    await prose?.(this);
    await this.#advance(this.#steps.length);
  }

  /** Does the page's remaining steps, and turns to a section of another page. */
  async turnTo(path: string, heading: string): Promise<void> {
    await this.#advance(this.#steps.length);
    const sections = readFileSync(path, 'utf8').split(/^## /m);
    this.#page = sections.find((text) => text.startsWith(`${heading}\n`)) ?? assert.fail(heading);
    this.#steps = [...stepsIn(this.#page)];
  }

  enterProject(directory: string): void {
    this.#directory = directory;
    this.#files = new ComposeFiles();
  }

  /** Does the steps before the next one that contains `part`. */
  async upTo(part: string): Promise<void> {
    const at = this.#steps.findIndex(({ text }) => text.includes(part));
    assert.notEqual(at, -1, `the rest of the page has no step with "${part}"`);
    await this.#advance(at);
  }

  /** Continues through the next command that contains `part`, and returns its output. */
  async run(part: string, expected: Expected = {}): Promise<string> {
    await this.upTo(part);
    return this.type(this.#steps.shift()?.text ?? assert.fail(), expected);
  }

  /** Runs a command that the page has in a sentence or a table. */
  inline(command: string, expected: Expected = {}): Promise<string> {
    assert.ok(this.#page.includes(`\`${command}\``), `the page does not have "${command}"`);
    return this.type(command, expected);
  }

  /** Runs any command in the project's directory, and answers its question with yes. */
  async type(command: string, expected: Expected = {}): Promise<string> {
    const line = this.lab
      .adapt(command)
      .replaceAll(/\b[A-Z_]+\b/g, (word) => this.placeholders.get(word) ?? word)
      .replace(DEPLOYS, expected.isDangerous === true ? '$& --yes' : '$& --refuse-dangerous')
      .replace(ASKS, '$& --yes');
    const script = `exec 2>&1 </dev/null; cd ${this.#directory}; export ${ENVIRONMENT} ${expected.env ?? ''}\n${line}`;
    const attempt = async (): Promise<string> => {
      const { code, stdout } = await this.lab.laptop.try('bash', '-ec', script);
      assert.equal(code, expected.code ?? 0, `${line}\n${stdout}exit code ${code}`);
      if (expected.prints !== undefined) assert.match(stdout, expected.prints);
      return stdout;
    };
    const output = await (expected.waits === true ? until(line, WAIT_MS, attempt) : attempt());
    this.#log(`$ ${command}\n${output}`);
    return output;
  }

  write(name: string, text: string): Promise<void> {
    return this.lab.laptop.write(`${this.#directory}/${name}`, text, '600');
  }

  /** Applies a Compose block, as of a guide. */
  edit(block: string): Promise<void> {
    const { name, text } = this.#files.apply(block);
    return this.write(name, this.lab.adapt(text));
  }

  /** Writes files to `~/shop-keys`, where the guides keep keys. */
  async saveKeys(files: Readonly<Record<string, string>>): Promise<void> {
    for (const [name, text] of Object.entries(files))
      await this.lab.laptop.write(`shop-keys/${name}`, text, '600');
  }

  async #advance(count: number): Promise<void> {
    for (const step of this.#steps.splice(0, count)) {
      if (step.kind === 'sh') await this.type(step.text);
      else if (step.kind === 'cluster') await this.write('cluster.yaml', this.lab.adapt(step.text));
      else await this.edit(step.text);
    }
  }
}
