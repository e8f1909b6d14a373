/** One stack: its problems, addresses, services and releases. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { ServicesView } from '../../shared/console/views.ts';
import { login } from '../api/client.ts';
import { findRun, type Run, runPlan } from '../api/deploy.ts';
import { useView } from '../api/live.ts';
import { limitText, may } from '../api/session.ts';
import { logsAddress, requestsAddress } from '../lib/address.ts';
import { visible } from '../lib/text.ts';
import { Loaded, Notes, offsetOf, Pager } from '../ui/parts.tsx';
import { Outages } from '../ui/outages.tsx';
import { Problems } from '../ui/problems.tsx';
import { Link, useTitle } from '../ui/router.tsx';
import { Empty } from '../ui/states.tsx';
import { Addresses } from './addresses.tsx';
import { Progress } from './deploy-progress.tsx';
import { Releases, ReleaseSummary, Rollback } from './releases.tsx';
import { PreviewAge, ServiceTable } from './services.tsx';

const Content = ({ view }: { readonly view: ServicesView }): VNode => (
  <>
    <Outages outages={view.outages} />
    <Problems problems={view.problems} total={view.problemCount} />
    <Addresses services={view.services} />
    <div class="card">
      {view.serviceCount === 0 ? (
        <Empty icon="stack" title="This stack has no services" />
      ) : (
        <ServiceTable rows={view.services} />
      )}
    </div>
    <Pager paging={view.paging} />
    {view.releases && <Releases releases={view.releases} />}
    <Notes notes={view.notes} />
  </>
);

/** A token with another stack cannot read this one's releases. */
const isMissing = (name: string, { serviceCount, releases }: ServicesView): boolean =>
  serviceCount === 0 &&
  (releases === null
    ? !['', name].includes(login.state.session?.stack ?? '')
    : releases.length === 0);

type Props = { readonly name: string; readonly parameters: URLSearchParams };

export function StackScreen({ name, parameters }: Props): VNode {
  useTitle(name);
  const live = useView({ view: 'stack', name, offset: offsetOf(parameters) });
  const [progress, setProgress] = useState<Run>();
  /** One that was running when the page was opened. A rollback waits for it. */
  const [found, setFound] = useState<Run>();
  useEffect(() => {
    const left = new AbortController();
    if (may('restore')) void findRun(name, setFound, left.signal);
    return () => left.abort();
  }, []);
  const current = live.view?.releases?.find(({ isCurrent }) => isCurrent);
  const [preview] = live.view?.previews ?? [];
  const asked = parameters.get('rollback');
  const start = (plan: string, command: string): void => {
    void runPlan(plan, command, setProgress);
    // After the dialog has returned the focus to its button.
    setTimeout(() => scrollTo(0, 0));
  };
  if (live.view !== undefined && found === undefined && isMissing(name, live.view)) {
    return (
      <Empty icon="unknown" title={`Stack ${visible(name)} not found`}>
        <p>{limitText() || 'It has no services and no releases.'}</p>
        <Link class="button" to="/">
          Show the services
        </Link>
      </Empty>
    );
  }
  return (
    <>
      <header class="heading">
        <nav class="crumbs" aria-label="Breadcrumb">
          <Link to="/">Services</Link>
        </nav>
        <h1>{visible(name)}</h1>
        {preview && <PreviewAge preview={preview} />}
        {current && <ReleaseSummary release={current} />}
        <div class="actions">
          <Link class="button" to={logsAddress({ stack: name })} label="Logs of the stack">
            Logs
          </Link>
          <Link class="button" to={requestsAddress({ stack: name })} label="Requests of the stack">
            Requests
          </Link>
        </div>
      </header>
      {found && !(progress && found.result) && <Progress run={found} />}
      {progress && <Progress run={progress} />}
      <Loaded live={live} what="the stack">
        {(view) => <Content view={view} />}
      </Loaded>
      {asked !== null && (
        <Rollback key={asked} stack={name} release={Number(asked) || undefined} onConfirm={start} />
      )}
    </>
  );
}
