/** A project's life: edits, local runs, containers' writes, deploys from three checkouts, rollbacks and moves. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { fc } from './support/fast-check.ts';
import { RUNS_LONG } from './support/long.ts';
import { TEST_SEED } from './support/seed.ts';
import { type Checkout, type Files, openSentLab } from './support/sent-lab.ts';

const SOURCE = ['index.html', 'settings.json', 'lib/a.js', 'lib/deep/b.js'];
const IGNORED = ['data/orders.json', 'data/old/1', 'uploads/1.jpg', 'uploads/2.jpg', 'app.log'];
/** No container writes these. The last one lies beside a file that containers write. */
const BUILT = ['dist/app.js', 'dist/vendor.js', 'build.log'];
const GITIGNORE = 'data/\ndist/\n*.log\nuploads/*\n!.gitkeep\n';

const on = (verb: string, objects: readonly string[]) =>
  fc.tuple(fc.constant(verb), fc.constantFrom(...objects));

const STEP = fc.oneof(
  { weight: 4, arbitrary: on('edit', SOURCE) },
  { weight: 1, arbitrary: on('remove', SOURCE) },
  { weight: 3, arbitrary: on('run locally', [...IGNORED, ...BUILT]) },
  { weight: 2, arbitrary: on('run locally', ['build.log']) },
  { weight: 2, arbitrary: on('write', ['app.log']) },
  { weight: 1, arbitrary: on('clean', ['data', 'dist', 'app.log']) },
  { weight: 2, arbitrary: on('download', [...SOURCE, ...IGNORED]) },
  { weight: 4, arbitrary: on('write', [...SOURCE, ...IGNORED]) },
  { weight: 6, arbitrary: on('deploy', ['laptop', 'laptop', 'fresh', 'behind']) },
  { weight: 2, arbitrary: on('rollback', ['']) },
  { weight: 1, arbitrary: on('move', ['']) },
);

const topOf = (path: string): string => path.split('/')[0]!;

const copiesOf = (text: string | undefined, files: Files): number =>
  Object.values(files).filter((each) => each === text).length;

async function live(t: TestContext, steps: readonly (readonly [string, string])[]): Promise<void> {
  const { laptop, clone, volume, rollback } = await openSentLab(t);
  laptop.write({ '.gitignore': GITIGNORE, 'uploads/.gitkeep': '', 'index.html': 'first' });
  laptop.commit();
  laptop.commit();
  /** The source of each release that has changed the service. */
  const releases: Files[] = [];
  /** The volume's files after each of those. */
  const results: Files[] = [];
  /** What containers wrote last to a path, with the versions of the source that it has stood in for. */
  const written = new Map<string, Set<string | undefined>>();
  /** What a release has sent to each path. It may be a download of what a container had written. */
  const sent = new Map<string, string | undefined>();
  /** The version of each ignored file that the volume had before it became production's. */
  const sentLast = new Map<string, string>();
  const productions = new Set<string>();

  async function release(source: Files, run: Checkout['deploy'], isDeploy: boolean) {
    const before = volume.files();
    const { dangers, text, isChanged } = await run();
    const after = volume.files();
    const named = /has written: (.*?)\. Its/.exec(dangers.join())?.[1]?.split(', ') ?? [];
    for (const path of named)
      assert.ok(written.has(before[path]!) && after[path] !== before[path], `false alarm: ${text}`);
    for (const path of [...SOURCE, ...IGNORED, ...BUILT]) {
      const [old, now, why] = [before[path], after[path], `${path}\n${text}`];
      if (old !== undefined && old !== now)
        assert.match(text, new RegExp(`(replace|delete|bring back).* ${path}`));
      if (written.has(old!) && sent.get(path) !== old && old !== now) {
        assert.ok(named.includes(path), `lost without a dangerous change: ${why}`);
        assert.ok(Object.values(after).includes(old!), `not kept: ${why}`);
      }
      if (productions.has(topOf(path))) assert.equal(now, old, why);
      if (!SOURCE.includes(path)) {
        const isUndone = !isDeploy && !(path in results.at(-2)!) && !productions.has(topOf(path));
        if (old !== undefined) assert.equal(now === undefined, isUndone, `deletion: ${why}`);
        const isHeldBack = dangers.some((each) => /do not get/.test(each) && each.includes(path));
        const hasChanged = sentLast.has(path) && sentLast.get(path) !== source[path];
        if (
          isDeploy &&
          path in source &&
          !isHeldBack &&
          (hasChanged || !productions.has(topOf(path)))
        )
          assert.equal(now, source[path], `neither sent nor dangerous: ${why}`);
        if (now === undefined) sentLast.delete(path);
        else if (!productions.has(topOf(path))) sentLast.set(path, now);
      } else if (now !== source[path]) {
        const stays =
          source[path] === undefined ? written.has(now!) : written.get(now!)?.has(source[path]);
        assert.ok(stays, `the source has not arrived: ${why}`);
      }
      if (old === now) written.get(now!)?.add(source[path]);
      // A kept version that returns is moved, so only a sent one adds a copy.
      else if (copiesOf(now, after) > copiesOf(now, before)) sent.set(path, now);
      else sent.delete(path);
    }
    if (!isChanged) return;
    releases.push(source);
    results.push(after);
  }

  await release(laptop.files(), laptop.deploy, true);
  for (const [index, [verb, path]] of steps.entries()) {
    const [text, current] = [`${verb} ${index}`, volume.files()[path]];
    if (verb === 'edit' || verb === 'run locally') laptop.write({ [path]: text });
    if (verb === 'remove' || verb === 'clean') laptop.remove(path);
    if (verb === 'download' && current !== undefined) laptop.write({ [path]: current });
    if (verb === 'move') await volume.move();
    if (verb === 'rollback' && releases.length > 1)
      await release(releases.at(-2)!, rollback, false);
    if (verb === 'write') {
      volume.write({ [path]: text });
      written.set(text, new Set([...(written.get(current!) ?? []), releases.at(-1)![path]]));
      if (!SOURCE.includes(path)) productions.add(topOf(path));
    }
    if (verb === 'deploy') {
      laptop.commit();
      const from = path === 'laptop' ? laptop : clone(path === 'behind' ? 'HEAD~' : 'HEAD');
      await release(from.files(), from.deploy, true);
    }
  }
}

const histories = await fc.sample(fc.array(STEP, { minLength: 40, maxLength: 40 }), {
  seed: Number(TEST_SEED),
  numRuns: RUNS_LONG ? 40 : 1,
});

for (const [index, steps] of histories.entries()) {
  test(`[REM17] [SENT8] [CHG15] the source arrives and containers' files stay (seed ${TEST_SEED}, history ${index})`, (t) =>
    live(t, steps).catch((error: unknown) => {
      t.diagnostic(steps.map((step) => step.join(' ')).join('; '));
      throw error;
    }));
}
