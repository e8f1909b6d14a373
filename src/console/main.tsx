/** The console's main page. */
// oxlint-disable-next-line import/no-unassigned-import -- the bundler collects the style sheet
import './styles/main.css';
import { render, type VNode } from 'preact';
import { useErrorBoundary } from 'preact/hooks';
import type { Session } from '../shared/console/protocol.ts';
import { useClusterStatus } from './api/live.ts';
import { screenRefusal } from './api/session.ts';
import { type Route, routeOf } from './lib/address.ts';
import { messageOf } from './lib/format.ts';
import { DeployScreen } from './screens/deploy.tsx';
import { Frame } from './screens/frame.tsx';
import { WithSession } from './screens/login.tsx';
import { LogsScreen } from './screens/logs.tsx';
import { NodesScreen } from './screens/nodes.tsx';
import { RequestsScreen } from './screens/requests.tsx';
import { ServiceScreen } from './screens/service.tsx';
import { ServicesScreen } from './screens/services.tsx';
import { StackScreen } from './screens/stack.tsx';
import { VolumesScreen } from './screens/volumes.tsx';
import type { IconName } from './ui/icon.tsx';
import { Link, useAddress, useTitle } from './ui/router.tsx';
import { Empty } from './ui/states.tsx';
import { applyTheme } from './ui/theme.tsx';

function Message({ icon, title, text }: { icon: IconName; title: string; text: string }): VNode {
  useTitle(title);
  useClusterStatus();
  return (
    <Empty icon={icon} title={title}>
      <p>{text}</p>
      <Link to="/">Show the services</Link>
    </Empty>
  );
}

const GUARDED = {
  logs: LogsScreen,
  requests: RequestsScreen,
  deploy: DeployScreen,
  nodes: NodesScreen,
  volumes: VolumesScreen,
};

function Screen({ route, parameters }: { route: Route; parameters: URLSearchParams }): VNode {
  const [error]: readonly unknown[] = useErrorBoundary((cause) => reportError(cause));
  if (error !== undefined) {
    const text = `${messageOf(error)}. Reload the page; the manager may have been upgraded.`;
    return <Message icon="bad" title="Cannot show this screen" text={text} />;
  }
  if (route.screen === 'service')
    return <ServiceScreen name={route.name} parameters={parameters} />;
  if (route.screen === 'stack') return <StackScreen name={route.name} parameters={parameters} />;
  if (route.screen === 'services') return <ServicesScreen parameters={parameters} />;
  if (route.screen === 'unknown') {
    return <Message icon="unknown" title="Page not found" text="The console has no such page." />;
  }
  const refusal = screenRefusal(route);
  if (refusal !== undefined) return <Message icon="lock" title="Not allowed" text={refusal} />;
  const Guarded = GUARDED[route.screen];
  return <Guarded parameters={parameters} />;
}

function App({ session }: { readonly session: Session }): VNode {
  const { pathname, searchParams } = useAddress();
  const route = routeOf(pathname);
  return (
    <Frame session={session} screen={route.screen} path={pathname}>
      <Screen key={pathname} route={route} parameters={searchParams} />
    </Frame>
  );
}

applyTheme();
render(
  <WithSession>{(session) => <App session={session} />}</WithSession>,
  document.querySelector('#app') ?? document.body,
);
