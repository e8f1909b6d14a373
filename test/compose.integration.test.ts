/** Skein reads generated Compose projects as Docker Compose does. `npm run compose-diff` runs more of them. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { compared } from './compose/compare.ts';
import { hasCompose, NO_COMPOSE } from './compose/docker-compose.ts';
import { outcomes, reportOf } from './compose/run.ts';
import { RUNS_LONG } from './support/long.ts';

const skip = !hasCompose() && NO_COMPOSE;
const SEEDS = RUNS_LONG ? 100 : 10;

test(
  `projects from seeds 1 to ${SEEDS} mean what they mean to Docker Compose`,
  { skip },
  async () => {
    const all = await Array.fromAsync(outcomes(1, SEEDS));
    assert.equal(
      all
        .filter(({ isFailure }) => isFailure)
        .map(reportOf)
        .join('\n'),
      '',
    );
    const accepted = all.filter(({ kind }) => kind === 'same').length;
    assert.ok(
      accepted >= 0.9 * SEEDS,
      `only ${accepted} projects are valid, so little was compared`,
    );
  },
);

test('the comparison notices a difference', { skip }, async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skein-compose-'));
  t.after(() => rmSync(root, { recursive: true }));
  const text = 'services: { a: { image: a, sysctls: { net.a: 1.10 } } }';
  const files = new Map([['compose.yaml', Buffer.from(text)]]);
  const verdict = await compared(
    { files, paths: ['compose.yaml'], profiles: [], environment: {} },
    root,
  );
  assert.equal(verdict.kind, 'different');
  assert.match(verdict.details.join('\n'), /^Compose .*="1\.1"\nSkein .*="1\.10"$/);
});
