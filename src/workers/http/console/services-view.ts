/** The views of all services, and of those of one stack. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { serviceRows } from '../../../shared/client/lists.ts';
import { listPreviews } from '../../../shared/client/previews.ts';
import { pageOf } from '../../../shared/console/paging.ts';
import type { ServicesView } from '../../../shared/console/views.ts';
import {
  expendableLast,
  listOfStack,
  problemEntries,
} from '../../../shared/model/monitoring/problem-entries.ts';
import { CLUSTER_LABEL, DOCKER_LABEL, ofStack, stackOf } from '../../../shared/stack/labels.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import type { GetUsageResponse } from '../../../shared/wire/gen/usage.ts';
import { Application, releaseRow } from './application.ts';
import {
  currentRow,
  downElsewhere,
  type ListQuery,
  notesOf,
  Problems,
  USAGE_MS,
} from './list-views.ts';
import { outageRows, problemRows } from './problem-rows.ts';
import { isOut, serviceRow, timeOf } from './rows.ts';
import type { ViewContext, ViewSource } from './shared-view.ts';
import { SideData } from './side-data.ts';

type StackQuery = { readonly name: string; readonly offset: number };

async function stackPage({ control }: Cluster, { name, offset }: StackQuery) {
  const lists = await Promise.all(
    [DOCKER_LABEL, CLUSTER_LABEL].map((label) =>
      control.ListServices({ filters: { labels: { [label]: name } } }),
    ),
  );
  const found = ofStack(
    name,
    lists.flatMap(({ services }) => services),
  );
  const byName = new Map(found.map((each) => [each.spec.annotations.name, each]));
  const sorted = [...byName.keys()].toSorted().flatMap((each) => byName.get(each) ?? []);
  const { rows, paging } = pageOf(sorted, offset);
  return { services: rows, ...paging, matching: paging.total };
}

const runningOf = (releases: readonly Release[]): Release[] =>
  [...Map.groupBy(releases, ({ stack }) => stack).values()].flatMap(
    (own) => own.find(({ current }) => current) ?? [],
  );

export function servicesView(
  context: ViewContext,
  query: ListQuery | StackQuery,
): ViewSource<ServicesView> {
  const stack = 'name' in query ? query.name : undefined;
  const problems = new Problems(context);
  const usage = new SideData<GetUsageResponse>(context, 'usage', USAGE_MS);
  const application = new Application(context, stack === undefined ? USAGE_MS : 0);
  return {
    scope: () => ({ kinds: ['service', 'task', 'node'] }),
    isPolled: () => stack !== undefined && application.releases?.[0]?.outcome === 'deploying',
    read: async (cluster) => {
      const [page, previews] = await Promise.all([
        'name' in query
          ? stackPage(cluster, query)
          : cluster.pages.ListServicePage(query, { signal: context.signal }),
        listPreviews(cluster),
        problems.follow(cluster),
      ]);
      const releasesRead = application.refresh(cluster, page.services, stack);
      if (stack !== undefined) await releasesRead;
      // The view is not read again when only a preview's record changes, so it has no preview without services.
      const stacks = new Set(page.services.map(stackOf));
      const serviceIds = page.services.map(({ id }) => id);
      const downIds = new Set(await downElsewhere(cluster, problems, serviceIds));
      const unordered = await serviceRows(cluster, page.services);
      const byId = new Map(unordered.map((row) => [row.service.id, row]));
      const rows = serviceIds.flatMap((id) => byId.get(id) ?? []);
      for (const row of rows) if (isOut(row)) downIds.add(row.service.id);
      if (rows.length > 0) {
        void usage.refresh((signal) => cluster.usage.GetUsage({ serviceIds }, { signal }));
      }
      return () => {
        const used = new Map(usage.value?.services.map((each) => [each.serviceId, each.used]));
        const list = problems.last && stack ? listOfStack(problems.last, stack) : problems.last;
        const own = list ? expendableLast(list) : [];
        const { releases, notes } = application;
        return {
          outages: outageRows(list?.outages ?? []),
          problems: problemRows(own, downIds, releases),
          problemCount: problems.value === undefined ? null : problemEntries(own).length,
          services: rows.map((row) => {
            const { id } = row.service;
            return serviceRow(currentRow(context, row), used.get(id), application.of(row.service));
          }),
          previews: previews
            .filter((each) => stacks.has(each.stack))
            .map((each) => ({ stack: each.stack, createdAt: timeOf(each.createdAt) })),
          releases: (releases && !stack ? runningOf(releases) : releases)?.map(releaseRow) ?? null,
          paging: { offset: page.offset, total: page.matching },
          serviceCount: page.total,
          notes: notesOf(problems, usage, ...notes),
        };
      };
    },
  };
}
