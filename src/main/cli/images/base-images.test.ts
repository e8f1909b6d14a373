import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { imagesRead } from './base-images.ts';

const DOCKERFILE = `\uFEFFARG BASE="one" TAG=1
# FROM comment \\
from --platform=$BUILDPLATFORM \\
  $BASE:\${TAG} AS Tools
FROM \${OTHER:-two}
COPY --from=tools a b
COPY --chown=1 --from=three a b
COPY --from=lib a b
RUN --mount=type=bind,from=four,target=/a true`;

test('the images of a Dockerfile exclude its stages and named contexts', () => {
  const recipe = { args: ['TAG=2'], additionalContexts: ['lib=docker-image://zero', 'src=/src'] };
  for (const text of [DOCKERFILE, DOCKERFILE.replaceAll('\n', ' \r\n')]) {
    assert.deepEqual(imagesRead(text, recipe), ['zero', 'one:2', 'two', 'three', 'four']);
  }
});

test('the image names read from any Dockerfile text are single words of at most 512 characters', async () => {
  const pieces = fc.array(fc.constantFrom('\nFROM ', '\nARG A=', '$A', ...DOCKERFILE.split(/\b/)), {
    size: 'large',
  });
  const property = fc.property(pieces, (words) =>
    imagesRead(words.join(''), { args: [], additionalContexts: [] }).every((name) =>
      /^\S{1,512}$/.test(name),
    ),
  );
  await fc.assert(property);
});
