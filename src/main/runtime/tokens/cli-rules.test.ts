import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ListBackupStatesResponse } from '../../../shared/wire/gen/backups.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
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

test("[BAK141] a stack's token learns which of its own services are held, and no others", async () => {
  const { store } = new Bench().context;
  await store.update((tx) => {
    for (const stack of ['shop', 'bank']) {
      const annotations = { name: `${stack}_db`, labels: { 'com.docker.stack.namespace': stack } };
      tx.services.create(Service.create({ id: `${stack}1`, spec: { annotations } }));
    }
  });
  const scope = new StackScope(ApiToken.create({ stack: 'shop' }), store);
  const all = ListBackupStatesResponse.create({ heldServiceIds: ['shop1', 'bank1'] });
  assert.deepEqual(
    CLI_RULES.get(SERVICES.Backups.ListStates.path)?.response?.(all, scope),
    ListBackupStatesResponse.create({ heldServiceIds: ['shop1'] }),
  );
});
