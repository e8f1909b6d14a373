import assert from 'node:assert/strict';
import { test } from 'node:test';
import { expandContainerSpec } from '../model/tasks/templates.ts';
import { containerProblems } from '../model/checks/container-checks.ts';
import { volumeNameOf } from '../model/data/volume-names.ts';
import { Task } from '../wire/gen/objects.ts';
import { ContainerSpec, TaskSpec } from '../wire/gen/specs.ts';
import { Template } from './template.ts';

const labels = Object.fromEntries(
  Array.from({ length: 2000 }, (_, at) => [`key${at}`, 'v'.repeat(100)]),
);

/** What a manager says about a new service with these environment variables. */
function problems(...values: readonly string[]): string {
  const env = values.map((value, at) => `V${at}=${value}`);
  const task = TaskSpec.create({ runtime: { case: 'container', value: { image: 'a', env } } });
  return [...containerProblems([], task, { name: 'web', labels })].map(({ text }) => text).join();
}

test('text counts when it is made, also if it is never printed', () => {
  for (const text of [
    '{{range 30}}{{$x := printf "%1000000s" "a" | printf "%q"}}{{end}}',
    '{{$x := "ab"}}{{range 40}}{{$x = print $x $x}}{{end}}',
    `{{$x := printf "${'%1000000s'.repeat(1000)}" ${'"a" '.repeat(1000)}}}`,
    '{{$x := printf "%*v" 1000000 .Service.Labels}}',
    `{{$x := printf "%100000s" ""}}{{$x = join $x ${'"" '.repeat(10_000)}}}`,
    '{{$x := printf "%100000s" ""}}{{range 1000}}{{$y := len $x}}{{end}}',
    '{{range 1000}}{{range $.Service.Labels}}{{break}}{{end}}{{end}}',
    `{{range 1000}}{{$x := and ${'1 '.repeat(1000)}}}{{end}}`,
    `{{if false}}{{print ${'1 '.repeat(100_000)}}}{{end}}`,
  ]) {
    assert.match(problems(text), /processes more than 1000000 characters/, text.slice(0, 60));
  }
  assert.throws(() => new Template('{{$x := 1}}'.repeat(1000)), /more than 1000 variables/);
});

test('the templates of a spec share one budget', () => {
  const loop = '{{range 20000}}{{end}}';
  assert.equal(problems(loop, loop), '');
  assert.match(problems(loop, loop, loop), /more than 50000 steps/);
});

test('looking up labels costs only what is found', () => {
  assert.equal(
    problems(...Array(1000).fill('{{index .Service.Labels "key7"}}.{{.Task.Slot}}')),
    '',
  );
});

test('a node still expands a stored spec that a manager would now refuse', () => {
  const value = '{{range 30000}}{{end}}{{len (printf "%1000000s" "a")}}';
  assert.notEqual(problems(value, value), '');
  const spec = ContainerSpec.create({ env: [`A=${value}`, `B=${value}`] });
  assert.deepEqual(expandContainerSpec(spec, {}).env, ['A=1000000', 'B=1000000']);
});

test('the leader does not track a volume whose name is expensive to expand', () => {
  const owner = Task.create({ slot: 1 });
  assert.equal(volumeNameOf('{{range 10}}{{end}}data', owner).scope, 'service');
  assert.equal(volumeNameOf('{{range 2000}}{{end}}data', owner).scope, 'task');
});
