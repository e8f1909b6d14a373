import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { withPipeNotes } from './redirected-input.ts';

test('[ACC14] a silent pipe causes a note, and its late input still arrives', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const pipe = new PassThrough();
  const notes: string[] = [];
  const received = text(withPipeNotes(pipe, { err: (note) => void notes.push(note) }));
  assert.equal(notes.length, 0);
  t.mock.timers.runAll();
  assert.match(notes.join(''), /open but silent/);
  pipe.end('late');
  assert.equal(await received, 'late');
});

test('[ACC14] an empty pipe causes no note', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const err = t.mock.fn();
  assert.equal(await text(withPipeNotes(new PassThrough().end(), { err })), '');
  t.mock.timers.runAll();
  assert.equal(err.mock.callCount(), 0);
});
