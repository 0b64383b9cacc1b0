/** The AWS CLI sends a directive for annotations with each copy. No object has any. */
import { expect, it } from 'vitest';
import { statusOf, store } from './access.ts';
import { s3World } from './world.ts';

it('a copy accepts the directive for annotations', async () => {
  const world = await s3World();
  await store(world, 'a');
  const headers = { 'x-amz-copy-source': 'bucket/a', 'x-amz-object-annotation-directive': 'EXCLUDE' };
  expect(await statusOf(world, 'anna', 'PUT /bucket/b', { headers })).toBe(200);
});
