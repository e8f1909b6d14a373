/** Ten stacks as people have them: what is told of each, that a second deployment changes nothing, and how they were saved. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { test } from 'node:test';
import { textOf, USUAL_STACKS, type UsualStack } from '../../../../test/support/usual-stacks.ts';
import { withCluster } from '../../../main/cli/connection.ts';
import { openControlSocket } from '../../../main/cli/testing/control-socket.ts';
import { removeStack } from './remove.ts';
import { deployStack } from './testing/deploy.ts';
import type { DesiredCluster } from '../../stack/cluster-file.ts';
import { ConfigError, problemLines } from '../../stack/problems.ts';
import { FOLDER, withFiles } from '../../stack/testing/compose.ts';
import { readComposeFiles } from '../../stack/compose/compose-file.ts';

function read({ beside = {}, environment = {} }: UsualStack, bytes: Uint8Array): DesiredCluster {
  const source = { path: `${FOLDER}/compose.yml`, bytes };
  return readComposeFiles([source], withFiles(beside, environment), { name: 'shop', profiles: [] });
}

const desiredOf = (stack: UsualStack): DesiredCluster => read(stack, Buffer.from(textOf(stack)));

/** Keys that a cluster cannot honour, and other warnings, by stack. */
const REPORTED: Readonly<Record<string, readonly string[]>> = {
  queue: ['variable c is not set'],
  shop: ['build', 'restart'],
};

for (const stack of USUAL_STACKS) {
  test(`${stack.name}: ignored keys are reported, and the stack is deployed and removed without leftovers`, async () => {
    const { notes } = desiredOf(stack);
    const reported = problemLines(notes).map(
      (line) =>
        /"([^"]+)" is ignored/.exec(line)?.[1] ?? /variable \w+ is not set/.exec(line)?.[0] ?? line,
    );
    assert.deepEqual(reported, REPORTED[stack.name] ?? []);
    await using socket = await openControlSocket();
    await withCluster(socket.path, async (cluster) => {
      const { control } = cluster;
      const outside = { spec: { annotations: { name: 'host' } } };
      await control.CreateNetwork(outside);
      const deploy = async (): Promise<readonly string[]> =>
        (await deployStack(cluster, desiredOf(stack))).changes
          .filter(({ action }) => action !== 'unchanged')
          .map(({ action, kind, name }) => `${action} ${kind} ${name}`);
      assert.notDeepEqual(await deploy(), []);
      assert.deepEqual(await deploy(), []);
      await removeStack(cluster, 'shop');
      const left = [
        ...(await control.ListServices({})).services,
        ...(await control.ListSecrets({})).secrets,
        ...(await control.ListConfigs({})).configs,
        ...(await control.ListNetworks({})).networks.filter(({ spec }) => !spec.ingress),
      ];
      assert.deepEqual(
        left.map(({ spec }) => spec.annotations.name),
        ['host'],
      );
    });
  });
}

const inUtf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le');
const onWindows = (text: string): string => text.replaceAll('\n', '\r\n');
/** One column of a spreadsheet. */
const asCsv = (text: string, separator: string): string =>
  text
    .split('\n')
    .map((line) =>
      line.includes('"') || line.includes(separator) ? `"${line.replaceAll('"', '""')}"` : line,
    )
    .join('\r\n');
const indented = (text: string, by: string): string =>
  text.replaceAll(/^ +/gm, (spaces) => by.repeat(spaces.length));

/** Each way to save a text, and whether it still says the same. */
const SAVED: readonly (readonly [string, 'same' | 'told', (text: string) => string | Buffer])[] = [
  ['by Windows', 'same', (text) => `\ufeff${onWindows(text)}`],
  ['by Notepad, as Unicode', 'told', (text) => inUtf16(onWindows(text))],
  ['the other way round', 'told', (text) => inUtf16(text).swap16()],
  ['by an old Macintosh', 'told', (text) => text.replaceAll('\n', '\r')],
  ['by DOS', 'same', (text) => `${onWindows(text)}\u001a`],
  ['without an end', 'same', (text) => text.trimEnd()],
  ['with tabs', 'told', (text) => indented(text, '\t')],
  ['from a web page', 'told', (text) => indented(text, '\u00a0')],
  ['in Markdown', 'told', (text) => `\`\`\`yaml\n${text}\`\`\`\n`],
  ['in a code page', 'told', (text) => Buffer.from(`# übrig\n${text}`, 'latin1')],
  ['by a spreadsheet', 'told', (text) => asCsv(text, ',')],
  ['by a spreadsheet elsewhere', 'told', (text) => asCsv(text, ';')],
  [
    'by a word processor',
    'told',
    (text) => text.replaceAll(/"([^"\n]*)"/g, '“$1”').replaceAll(/'([^'\n]*)'/g, '‘$1’'),
  ],
  ['with long dashes', 'told', (text) => text.replaceAll('--', '—')],
];

const ORIGINALS = new Map(USUAL_STACKS.map((stack) => [stack, desiredOf(stack)]));

for (const [how, outcome, save] of SAVED) {
  test(`a file that is saved ${how} gives the same stack, or a message that says what is wrong`, () => {
    for (const [stack, { notes, ...desired }] of ORIGINALS) {
      try {
        const { notes: more, ...saved } = read(stack, Buffer.from(save(textOf(stack))));
        const isSame = isDeepStrictEqual(saved, desired);
        if (outcome === 'same') assert.deepEqual([isSame, more], [true, notes], stack.name);
        else assert.ok(isSame || more.length > notes.length, `${stack.name} differs in silence`);
      } catch (error) {
        assert.ok(
          error instanceof ConfigError && outcome === 'told',
          `${stack.name}: ${String(error)}`,
        );
      }
    }
  });
}
