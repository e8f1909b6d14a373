/** Tells a plan where the new sources of bind mounts are, or that they will be created (BIND11). */
import {
  type Facts,
  type Finding,
  homeOf,
  taskCount,
  versionOf,
} from '../../../../shared/client/consequences/facts.ts';
import { concurrencyOf } from '../../../../shared/model/data/data-sharing.ts';
import { claimantOfSlot, hostPathOf, isWithin } from '../../../../shared/model/data/data.ts';
import { cleanPath, mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { type PathState, runsContainers } from '../../../../shared/model/data/host-paths.ts';
import { isOfHost } from '../../../../shared/stack/foreign-data.ts';
import type { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import type { View } from '../../../cluster/store/view.ts';
import {
  candidatesOf,
  countMachines,
  findSources,
  type Found,
  hasContent,
  mkdirText,
  nodesText,
  type Search,
  stateOn,
} from './find-sources.ts';
import type { PathFindings } from './path-survey.ts';
import { locatesSources, type Owner, pathsOf, type Source, sourcesOf } from './sources.ts';

/** A service that gets new bind sources. */
export type NewSources = {
  readonly spec: ServiceSpec;
  readonly nodes: readonly Node[];
  readonly tiedTo: readonly string[] | undefined;
  readonly sources: readonly Source[];
  readonly added: readonly string[];
};

const hostPathsOf = (spec: ServiceSpec | undefined): readonly string[] =>
  spec === undefined ? [] : mountsOf(spec.task).flatMap((mount) => hostPathOf(mount) ?? []);

/** They hold no data, but many files mount them and recent distributions lack /etc/timezone. */
const isTimeFile = (path: string): boolean => path === '/etc/timezone' || path === '/etc/localtime';

/** None for a token with a stack: it cannot add a bind mount, and must not learn what a host has. */
export function newSourcesOf(view: View, facts: Facts, change: PlannedChange): NewSources[] {
  const mounting = change.specs.filter(
    (spec) => locatesSources(spec) && taskCount(spec) > 0 && hostPathsOf(spec).length > 0,
  );
  if (change.stack !== '' || mounting.length === 0 || !facts.nodes().some(runsContainers))
    return [];
  const ownerOf = (spec: ServiceSpec): Owner => {
    const { name } = spec.annotations;
    return { id: view.services.byName(name)?.id ?? name, spec };
  };
  const services = new Map(
    [...facts.services, ...change.specs.map(ownerOf)].map((each) => [each.id, each]),
  );
  return mounting.flatMap((spec) => {
    const stored = view.services.byName(spec.annotations.name);
    const before = new Set(hostPathsOf(stored?.spec).map(cleanPath));
    const added = hostPathsOf(spec)
      .map(cleanPath)
      .filter((path) => !before.has(path));
    if (added.length === 0) return [];
    const version = versionOf(spec, stored, facts);
    const tiedTo = [...version.uses, ...(stored ? versionOf(stored.spec, stored, facts).uses : [])]
      .filter((use) => use.kind === 'directory' || version.uses.includes(use))
      .map((use) => homeOf(facts, version, use))
      .find((home) => home?.stays === true)?.nodeIds;
    const owner = ownerOf(spec);
    const task = claimantOfSlot(owner, 1);
    const sources = sourcesOf(view, { owner, task, tiedTo }, services.values());
    return { spec, nodes: facts.nodes(), tiedTo, sources, added };
  });
}

export const pathsToExamine = (services: readonly NewSources[]): readonly string[] => [
  ...new Set(
    services.flatMap(({ sources, added }) => [...pathsOf(sources), ...added.filter(isTimeFile)]),
  ),
];

type Line = Pick<Finding, 'severity' | 'data' | 'text'> & { readonly dangerous?: boolean };

const missingLine = (name: string, path: string, nodes: readonly Node[]): Line => ({
  severity: 'warning',
  data: path,
  text: `service ${name} cannot start without ${path}, which is missing on ${nodesText(nodes)}. Create it there, or remove the mount`,
});

function lineOf(search: Search, { homes, created }: Found, source: Source): Line | undefined {
  const { path: data, writes, isPerNode } = source;
  const { name } = search.spec.annotations;
  const among = (nodes: readonly Node[], test: (state: PathState) => boolean): readonly Node[] =>
    nodes.filter((node) => test(stateOn(search, data, node)));
  const isCreated = created.includes(source);
  const missing = among(homes, (state) => state === 'missing');
  if (!isCreated && missing.length > 0) return missingLine(name, data, missing);
  const others = search.nodes.filter((node) => !homes.includes(node));
  const holders = among(homes, hasContent);
  const warning = (text: string): Line => ({ severity: 'warning', data, text });
  if (concurrencyOf(search.spec) === Infinity) {
    const text = `directory ${data} will be created empty on ${nodesText(missing)}`;
    return missing.length > 0 ? { severity: 'note', data, text } : undefined;
  }
  const unknown = among(candidatesOf(search), (state) => state === 'unknown');
  if (holders.length === 0 && !isCreated && homes.every((node) => unknown.includes(node)))
    return warning(
      `service ${name} starts only if ${data} exists on ${nodesText(homes)}, which Skein cannot examine. ` +
        `To start empty, name one node in a constraint, or run on it: ${mkdirText(source)}`,
    );
  const unseen = unknown.filter((node) => !homes.includes(node) || countMachines(homes) > 1);
  const left = among(others, (state) => state === 'content');
  const there = countMachines(homes) === 1 ? ` on ${nodesText(homes)}` : '';
  if (holders.length === 0 && left.length + unseen.length > 0) {
    const why =
      left.length > 0
        ? `it has content on ${nodesText(left)}`
        : `it may be on ${nodesText(unseen)}`;
    const text = `service ${name} starts with an empty directory ${data}${there}, although ${why}`;
    return { ...warning(text), dangerous: left.length > 0 };
  }
  if (isCreated) {
    const text = `directory ${data} will be created empty${there}, unless it exists`;
    const isMissing = missing.length === homes.length;
    return {
      severity: 'note',
      data,
      text: isMissing ? text.replace(/, unless it exists$/, '') : text,
    };
  }
  const local = among(candidatesOf(search), (state) => state === 'content');
  const isData = writes && !isPerNode && !isOfHost(data) && local.length > 0;
  if (isData && !search.isTied && countMachines(local) > 1) {
    const text = `directory ${data} has content on ${nodesText(local)}, and service ${name} will keep using one of them. Choose it with a placement constraint`;
    return { ...warning(text), dangerous: true };
  }
  const text = `service ${name} uses ${data} on ${nodesText(homes)}`;
  if (isData && unseen.length > 0)
    return warning(`${text}, although it may be on ${nodesText(unseen)} too`);
  const isChoice = among(others, (state) => state !== 'portable').length > 0;
  return isChoice && !isOfHost(data) && (!search.isTied || writes)
    ? { severity: 'note', data, text }
    : undefined;
}

function linesOf(service: NewSources, findings: PathFindings): readonly Line[] {
  const { spec, nodes, tiedTo, sources, added } = service;
  const { name } = spec.annotations;
  const search = { spec, nodes, allowed: tiedTo, isTied: tiedTo !== undefined, findings };
  const found = findSources(search, sources);
  if (found.obstacle !== undefined) {
    const { source, text } = found.obstacle;
    const severity = added.includes(source.path) ? 'refusal' : 'warning';
    const whole = `cannot start service ${name}: directory ${source.path} ${text}`;
    return [{ severity, data: source.path, text: whole }];
  }
  if (found.homes.length === 0) return [];
  // As when a job generates a file of settings.
  const mayBeWritten = ({ path }: Source): boolean =>
    sources.some((other) => !other.isOwn && other.writes && isWithin(path, other.path));
  return [
    ...sources
      .filter(({ path, isOwn }) => isOwn && added.includes(path))
      .filter((source) => source.isCreatable || !mayBeWritten(source))
      .flatMap((source) => lineOf(search, found, source) ?? []),
    ...added
      .filter(isTimeFile)
      .filter((path) => found.homes.every((node) => stateOn(search, path, node) === 'missing'))
      .map((path) => missingLine(name, path, found.homes)),
  ];
}

export function sourceFindings(
  services: readonly NewSources[],
  findings: PathFindings,
): readonly Finding[] {
  const all = services.flatMap((service) =>
    linesOf(service, findings).map((line): Finding => ({
      code: 'bind-source',
      service: service.spec.annotations.name,
      dangerous: false,
      ...line,
    })),
  );
  return [...new Map(all.map((finding) => [finding.text, finding])).values()];
}
