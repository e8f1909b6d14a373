import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ListBackupStatesResponse } from '../../../shared/wire/gen/backups.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import { Bench } from '../../orchestration/control/testing/bench.ts';
import { CLI_RULES } from './cli-rules.ts';
import { StackScope } from './stack-scope.ts';

test("[BAK62] of the backups' states, a stack's token reads only its own after_restore commands", () => {
  const scope = new StackScope(ApiToken.create({ stack: 'shop' }), new Bench().context.store);
  const hook = { hookOperationId: 'o', hookError: 'bad dump' };
  const states = ['shop_db', 'bank_db'].map((name) => ({
    ...hook,
    name,
    recordId: name,
    lastId: 'b1',
  }));
  const rule = CLI_RULES.get(SERVICES.Backups.ListStates.path);
  assert.deepEqual(
    rule?.response?.(ListBackupStatesResponse.create({ states }), scope),
    ListBackupStatesResponse.create({ states: [{ ...hook, recordId: 'shop_db' }] }),
  );
});
