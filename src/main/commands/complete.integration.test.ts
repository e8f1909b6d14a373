import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Node, Service } from '../../shared/wire/gen/objects.ts';
import { type ControlSocket, openControlSocket } from '../cli/testing/control-socket.ts';
import { tryRun } from '../../../test/support/run.ts';
import { SKEIN } from '../../../test/support/skein-command.ts';

const ROOT = join(import.meta.dirname, '..', '..', '..');

/** What bash offers after `line`, by the file that packages install. */
async function offered(...line: readonly string[]): Promise<readonly string[]> {
  const script = `
    skein() { "${SKEIN}" "$@"; }
    source "${ROOT}/packaging/completions/skein.bash"
    COMP_WORDS=(skein "$@"); COMP_CWORD=$#
    _skein
    printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { code, stdout, stderr } = await tryRun('bash', '-c', script, 'bash', ...line);
  assert.equal(`${code} ${stderr}`, '0 ');
  return stdout.trimEnd().split('\n').toSorted();
}

describe('completion', () => {
  let socket: ControlSocket;

  before(async () => {
    const nodes = ['m1', 'w 1', 'x; $(id)', '*', 'y\nz', '\u001B]0;t'].map((hostname) =>
      Node.create({ id: hostname, description: { hostname } }),
    );
    socket = await openControlSocket({ nodes });
    await socket.store.update((tx) => {
      for (const name of ['web', 'worker', 'db']) {
        tx.services.create(Service.create({ id: name, spec: { annotations: { name } } }));
      }
    });
  });
  after(() => socket[Symbol.asyncDispose]());

  test('offers the names of commands and flags, and the current names of services', async () => {
    const at = ['--socket', socket.path];
    assert.deepEqual(await offered('se'), ['secret', 'service']);
    assert.deepEqual(await offered('node', 'pr'), ['promote']);
    assert.deepEqual(await offered('service', 'ls', '--no'), ['--no-trunc']);
    assert.deepEqual(await offered('node', 'update', '--availability', 'd'), ['drain']);
    assert.deepEqual(await offered('service', 'ps', ...at, 'w'), ['web', 'worker']);
  });

  test('a name is quoted as one word, or left out', async () => {
    const words = ['node', 'inspect', '--socket', socket.path];
    const nodes = (typed: string) => offered(...words, typed);
    assert.deepEqual(await nodes(''), ['\\*', 'm1', 'w\\ 1', 'x\\;\\ \\$\\(id\\)']);
    assert.deepEqual(await nodes('w\\ '), ['w\\ 1']);
    assert.deepEqual(await nodes('"'), ['*', 'm1', 'w 1']);
  });

  test('offers nothing where a file or a new name is expected, or if no manager is reachable', async () => {
    const nowhere = ['--socket', '/nowhere/skein.sock'];
    assert.deepEqual(await offered('up', ''), ['']);
    assert.deepEqual(await offered('service', 'create', '--socket', socket.path, 'w'), ['']);
    assert.deepEqual(await offered('service', 'rm', ...nowhere, ''), ['']);
  });
});
