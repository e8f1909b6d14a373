import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actionCommand, deployCommand, logsCommand } from './commands.ts';

test('[UI4] names and searches are quoted, and variables have no values', () => {
  assert.equal(
    actionCommand({ verb: 'scale', service: 'web', replicas: 0 }),
    'skein service scale web=0',
  );
  assert.equal(
    actionCommand({ verb: 'drain', node: '$(date) 1' }),
    "skein node update --availability drain '$(date) 1'",
  );
  assert.equal(
    logsCommand({ references: ['web.2'], text: "it's *", since: 0, previous: true }),
    String.raw`skein logs --previous --grep 'it'\''s *' --since 1970-01-01T00:00:00.000Z web.2`,
  );
  assert.equal(
    deployCommand({
      stack: 'shop',
      compose: ['a b.yaml'],
      variables: { A: '$B', C: '' },
      prune: true,
    }),
    "A=${A?} C=${C?} skein stack deploy --compose-file 'a b.yaml' --prune shop",
  );
});

test('[UI4] a value that starts with a dash is not read as a flag', () => {
  assert.equal(logsCommand({ references: ['-f'], text: '-v' }), 'skein logs --grep=-v -- -f');
});
