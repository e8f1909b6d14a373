/** What the `skein` command reads besides a stack's own objects. It is open to deployers, and to tokens over SSH. */
import { labelledRoutes } from '../../../shared/model/routes/http-routes.ts';
import { VolumeBackupState } from '../../../shared/wire/gen/backups.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { WatchMessageEvent } from '../../../shared/wire/gen/watch.ts';
import { Ownership } from './deployer/ownership.ts';
import { rule, type StackRule, type StackScope } from './stack-scope.ts';
import { stackPolicyName } from '../../../shared/model/data/stack-policy.ts';

export const withOwnership = <T>(scope: StackScope, read: (own: Ownership) => T): T =>
  scope.view((view) => read(new Ownership(view, scope.token)));

const withoutNetworks = (node: Node): Node => ({ ...node, attachment: undefined, attachments: [] });

function isVisible(wrapped: WatchMessageEvent['object'], { has, hasTask }: StackScope): boolean {
  const object = wrapped?.object;
  return object?.case === 'task'
    ? hasTask(object.value)
    : object?.case === 'service' && has(object.value);
}

const {
  Backups,
  Certificates,
  Companions,
  Control,
  Dns,
  Edge,
  Images,
  Mounts,
  Operations,
  Registries,
  Routes,
  Tokens,
  Volumes,
  Watch,
} = SERVICES;

export const CLI_RULES: ReadonlyMap<string, StackRule> = new Map([
  rule(Operations.ListFeatures, {}),
  rule(Companions.ListCompanions, {}),
  rule(Tokens.GetSpecApproval, {}),
  rule(Control.GetNode, { response: ({ node }) => ({ node: node && withoutNetworks(node) }) }),
  rule(Control.ListNodes, { response: ({ nodes }) => ({ nodes: nodes.map(withoutNetworks) }) }),
  rule(Watch.Watch, {
    request: (request) => ({ ...request, includeOldObject: false }),
    response: ({ events, version }, scope) => ({
      events: events.filter(({ object }) => isVisible(object, scope)),
      version,
    }),
  }),
  rule(Routes.ListPorts, {
    response: (response, scope) =>
      withOwnership(scope, ({ services }) => {
        const published = services.flatMap(({ endpoint }) => endpoint?.ports ?? []);
        const own = new Set(published.map(({ publishedPort }) => publishedPort));
        const nodes = response.nodes.map((node) => ({
          ...node,
          ports: node.ports.filter(({ port }) => own.has(port)),
          blocked: node.blocked.filter(({ port }) => own.has(port)),
        }));
        return { ...response, nodes };
      }),
  }),
  rule(Edge.ListEntryNodes, {
    response: (response, scope) => ({
      ...response,
      nodes: response.nodes.map((node) => ({
        ...node,
        outages: node.outages.filter(({ serviceId }) => scope.hasService(serviceId)),
      })),
    }),
  }),
  rule(Certificates.ListCertificates, {
    response: ({ certificates }, scope) =>
      withOwnership(scope, ({ services }) => {
        const routes = services.flatMap(({ spec }) => labelledRoutes(spec.annotations.labels));
        const own = new Set(routes.map(({ host }) => host));
        return {
          certificates: certificates
            .map((each) => ({ ...each, hosts: each.hosts.filter((host) => own.has(host)) }))
            .filter(({ hosts }) => hosts.length > 0),
        };
      }),
  }),
  rule(Dns.ListHosts, {
    response: ({ hosts }, scope) =>
      withOwnership(scope, ({ services }) => {
        const routes = services.flatMap(({ spec }) => labelledRoutes(spec.annotations.labels));
        return { hosts: hosts.filter(({ host }) => routes.some((route) => route.host === host)) };
      }),
  }),
  rule(Images.ListImages, {
    response: (response, scope) =>
      withOwnership(scope, (own) => ({
        ...response,
        images: response.images.filter(({ record }) => own.mayRunStored(record?.name ?? '')),
      })),
  }),
  rule(Registries.ListMixedImages, {
    response: (response, scope) => ({
      mixed: response.mixed.filter(({ serviceId }) => scope.hasService(serviceId)),
      reloadedIds: response.reloadedIds.filter((id) => scope.hasService(id)),
      uncheckedIds: response.uncheckedIds.filter((id) => scope.hasService(id)),
    }),
  }),
  rule(Mounts.ListServiceData, {
    response: ({ services }, scope) =>
      withOwnership(scope, (own) => ({
        services: services.filter(({ service }) => own.hasService(service)),
        guardedPaths: [],
      })),
  }),
  // Only what a deploy needs to wait for `after_restore` (BAK62), and to start a restored stack (BAK140).
  rule(Backups.ListStates, {
    response: ({ states, heldServiceIds }, scope) =>
      withOwnership(scope, (own) => ({
        heldServiceIds: heldServiceIds.filter((id) => scope.hasService(id)),
        states: states
          .filter(({ name }) => own.hasVolume(name))
          .map(({ recordId, hookOperationId, hookError }) =>
            VolumeBackupState.create({ recordId, hookOperationId, hookError }),
          ),
      })),
  }),
  rule(Volumes.ListNamedVolumes, {
    response: (response, scope) =>
      withOwnership(scope, (own) => ({
        ...response,
        stackPolicies: response.stackPolicies.filter(
          ({ name }) => name === stackPolicyName(own.token.stack),
        ),
        policies: response.policies.filter(({ name }) => own.hasVolume(name)),
        volumes: response.volumes.filter(
          ({ name, usedBy }) => usedBy.some((user) => own.hasService(user)) || own.hasVolume(name),
        ),
      })),
  }),
]);
