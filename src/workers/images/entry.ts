/** The images thread. Its rules are in src/main/workloads/images/SPEC.md. */
import { nameThread } from '../../shared/host/thread-name.ts';
import type { FromImages, ToImages } from '../../shared/lanes/images.ts';
import { serveAsync, type ThreadStart } from '../../shared/lanes/serve.ts';
import { ImagesHost } from './images-host.ts';

export async function run(start: ThreadStart): Promise<void> {
  nameThread('images');
  await serveAsync<ToImages, FromImages>(start, (lane) => {
    const host = new ImagesHost((message) => lane.send(message));
    return {
      handle: (messages) => messages.forEach((message) => host.handle(message)),
      stop: () => host.close(),
    };
  });
}
