/** The events of a standby. */
import { expect, it } from 'vitest';
import { fieldsOf } from '../../../src/services/events/description.ts';
import { STANDBY_EVENTS } from '../../../src/services/events/standby-events.ts';

it("a drill's event has a list in `volumes`, like every other", () => {
  const event = fieldsOf(STANDBY_EVENTS.cloneReplicas({ value: [7, 8] } as never));
  expect(event).toMatchObject({ volumes: [], volumeCount: 2 });
});
