import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { expandContainerSpec, templateContext } from '../../../model/tasks/templates.ts';
import { containerOf } from '../../../spec/edit.ts';
import { Task } from '../../../wire/gen/objects.ts';
import { ContainerSpec } from '../../../wire/gen/specs.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

const context = templateContext(Task.create({ slot: 2 }), { hostname: 'h1', platform: undefined });

const AS_WRITTEN = [
  '{{ year }}/{{ title }}',
  'Welcome, {{ .Email }}',
  '{{{raw}}} {{{{',
  '{{ if .A }}a{{ end }}',
  '{{ .Labels.Service.Name }}',
  '{{ .Service.Address }}',
  '{{ html }}',
  '{"a":{"b":1}}',
];
const EXPANDED = [
  ['{{.Task.Slot}}', '2'],
  ['{{ year }}-{{ .Node.Hostname }}', '{{ year }}-h1'],
  ['{{if eq .Task.Slot "2"}}second{{end}}', 'second'],
  ['{{"{{"}} .Task.Slot }}', '{{ .Task.Slot }}'],
  ['{{`{{ a }}`}}', '{{ a }}'],
] as const;

test("[MNG70] only Skein's own fields are expanded, and a second deploy changes nothing", async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const cases = [...AS_WRITTEN.map((text) => [text, text]), ...EXPANDED];
    const environment = Object.fromEntries(cases.map(([text], at) => [`V${at + 10}`, text]));
    const volumes = ['/srv/{{a}}:/{{b}}/{{.Task.Slot}}'];
    const file = { services: { web: { image: 'a', environment, volumes } } };
    await deployFile(cluster, file);
    const stored = containerOf(await storedSpec(cluster, 'web'));
    const { env, mounts } = expandContainerSpec(stored, context);
    assert.deepEqual(
      env,
      cases.map(([, text], at) => `V${at + 10}=${text}`),
    );
    assert.deepEqual([mounts[0]?.source, mounts[0]?.target], ['/srv/{{a}}', '/{{b}}/2']);
    assert.deepEqual((await deployFile(cluster, file)).steps, []);
  });
});

test("[MNG70] a service with Swarm's defaults keeps a template that was valid", async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const file = { services: { web: { image: 'a', environment: { A: '{{ html }}' } } } };
    await deployFile(cluster, file, { isOlder: true });
    await deployFile(cluster, file);
    assert.deepEqual(containerOf(await storedSpec(cluster, 'web')).env, ['A={{ html }}']);
  });
});

test('the error for a broken template names the variable and the escape', () => {
  assert.throws(
    () => expandContainerSpec(ContainerSpec.create({ env: ['NAME={{ year }}'] }), context),
    /\(variable NAME\); for a literal \{\{, write \{\{"\{\{"\}\}$/,
  );
});
