/** Closes a manager's links when their nodes are removed, and when the root CA changes. */
import type { Component } from '../../base/kit/components.ts';
import type { Credentials } from '../rpc/listener.ts';
import { IGNORE_TASKS } from '../store/interest.ts';
import type { Store } from '../store/transaction.ts';
import type { NodeLinks } from './node-links.ts';

export type LinksContext = {
  readonly store: Pick<Store, 'watch'>;
  readonly security: {
    readonly credentials: Credentials;
    watch(listener: () => void): () => void;
  };
};

export function linksComponent(links: NodeLinks, { store, security }: LinksContext): Component {
  const watches = new DisposableStack();
  let { rootPem } = security.credentials;
  const onIdentity = (): void => {
    if (security.credentials.rootPem !== rootPem) links.rootChanged();
    ({ rootPem } = security.credentials);
  };
  return {
    name: 'links',
    start: () => {
      watches.defer(security.watch(onIdentity));
      watches.defer(
        store.watch(({ changes }) => {
          for (const { kind, action, object } of changes) {
            if (kind === 'node' && action === 'remove') links.close(object.id);
          }
        }, IGNORE_TASKS),
      );
    },
    stop: () => watches.dispose(),
  };
}
