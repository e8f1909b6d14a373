import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Places } from './places.ts';

const HOME = '/home/ada';
const OWN = `${HOME}/.local/state/skein`;

/** A disk with these paths, on which the user may write below those that are `his`. */
const places = (there: readonly string[], his: readonly string[], env = {}): Places =>
  new Places(
    { HOME, ...env },
    {
      exists: (path) => ['/', '/var/lib', '/var/run', HOME, ...there].includes(path),
      isWritable: (folder) => his.some((path) => folder.startsWith(path)),
    },
  );

describe('without a flag', () => {
  test("root has the machine's directory and socket", () => {
    const { stateDir, socket } = places([], ['/']);
    assert.deepEqual([stateDir, socket], ['/var/lib/skein', '/var/run/skein.sock']);
  });

  test('root makes the folders that a bare machine lacks', () => {
    const bare = new Places({}, { exists: (path) => path === '/', isWritable: () => true });
    assert.deepEqual([bare.stateDir, bare.socket], ['/var/lib/skein', '/var/run/skein.sock']);
  });

  test('an ordinary user has a state directory and a socket in their home directory', () => {
    const { stateDir, socket } = places([], [HOME]);
    assert.deepEqual([stateDir, socket], [OWN, `${OWN}/control.sock`]);
    const moved = places([], [HOME], { XDG_STATE_HOME: `${HOME}/state` });
    assert.equal(moved.stateDir, `${HOME}/state/skein`);
  });

  test("a user who may write to the machine's state directory uses it, unless only their own has a node", () => {
    const machine = '/var/lib/skein';
    assert.equal(places([machine], [HOME, machine]).stateDir, machine);
    assert.equal(places([machine], [HOME]).stateDir, OWN, "another's");
    const both = [machine, OWN];
    assert.equal(places([...both, `${OWN}/certificates`], [HOME, machine]).stateDir, OWN);
    assert.equal(
      places([...both, `${OWN}/certificates`, `${machine}/certificates`], [HOME, machine]).stateDir,
      machine,
    );
  });

  test("commands use the control socket that exists, and prefer the user's own", () => {
    const machine = '/var/run/skein.sock';
    const own = `${OWN}/control.sock`;
    assert.equal(places([machine, own], [HOME]).socketThere, own);
    assert.equal(places([machine], [HOME]).socketThere, machine);
    assert.equal(places([], [HOME]).socketThere, own);
  });
});
