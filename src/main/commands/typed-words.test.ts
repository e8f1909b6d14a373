import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandWords } from './typed-words.ts';

test('what people type for help, versions and commands of Docker’s is understood', () => {
  for (const [typed, words] of [
    ['', '--help'],
    ['-h', '--help'],
    ['--help', '--help'],
    ['help', '--help'],
    ['help service', 'service --help'],
    ['help service create', 'service create --help'],
    ['version', '--version'],
    ['--version', '--version'],
    ['service', 'service'],
    ['service -h', 'service --help'],
    ['service create -h', 'service create --help'],
    ['service create busybox grep -h x', 'service create busybox grep -h x'],
    ['service list -q', 'service ls -q'],
    ['node remove w1', 'node rm w1'],
    ['up -h', 'up --help'],
    ['up file.yaml', 'up file.yaml'],
  ] as const) {
    assert.equal(commandWords(typed.split(' ').filter(Boolean)).join(' '), words, typed);
  }
});

test('a word that names nothing is told with what was probably meant', () => {
  for (const [typed, text] of [
    ['service creat nginx', '"creat" is not a command of service; did you mean create?'],
    ['servic ls', '"servic" is not a command; did you mean service?'],
    ['help nod', '"nod" is not a command; did you mean node?'],
    ['swarm join', '"swarm" is not a command; did you mean cluster?'],
    ['deplyo', /did you mean deploy\?$/],
    ['rolback', /did you mean rollback\?$/],
    ['status', /did you mean problems, stack ps or cluster status\?$/],
    ['scale web=2', /did you mean service scale\?$/],
    ['histroy', /did you mean stack history\?$/],
    ['frobnicate', /available commands: alert, /],
    ['upgrade', /did you mean cluster upgrade\?$/],
    ['task frobnicate', '"frobnicate" is not a command of task; available commands: inspect, ls'],
  ] as const) {
    assert.throws(() => commandWords(typed.split(' ')), { message: text, exitCode: 2 });
  }
});
