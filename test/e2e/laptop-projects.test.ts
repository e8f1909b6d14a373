/** Projects that a laptop deploys over SSH. In CI they share one server. Their long steps add and drain nodes, so each then gets its own. */
import { test } from 'node:test';
import { bootForProjects } from '../support/laptop-project.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import { RUNS_LONG } from '../support/long.ts';
import { Undo } from '../support/undo.ts';
import { deployWithKeys } from './deploy-keys-scenario.ts';
import { sendDirectories } from './sent-directories-scenario.ts';
import { sendSingleFiles } from './single-files-scenario.ts';

const SCENARIOS = [
  { title: 'directories are sent, shared and updated', directory: 'dirs', run: sendDirectories },
  { title: 'single files are sent and protected', directory: 'files', run: sendSingleFiles },
  // SSH reads its settings from the home directory.
  { title: "deployers' keys deploy only their stacks", directory: '.', run: deployWithKeys },
];

test(
  'projects of a laptop',
  { skip: whyNoLaptop(), concurrency: !RUNS_LONG && SCENARIOS.length },
  async (t) => {
    using undo = new Undo();
    const shared = RUNS_LONG ? undefined : await bootForProjects(undo);
    await Promise.all(
      SCENARIOS.map(({ title, directory, run }) =>
        t.test(title, async (subtest) => {
          using own = new Undo();
          const open = shared ?? (await bootForProjects(own));
          await run(subtest, await open(directory));
        }),
      ),
    );
  },
);
