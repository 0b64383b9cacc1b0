/** The events of mutes. */
import type { Describers } from './description.ts';

export const HEALTH_EVENTS = {
  muteFinding: ({ value: { code, mutedUntil } }) => ({
    type: 'health.muted',
    message: `The finding ${code} was muted until ${mutedUntil}`,
    details: { code, mutedUntil },
  }),
  unmuteFinding: ({ command: { code } }) => ({
    type: 'health.unmuted',
    message: `The finding ${code} was unmuted`,
    details: { code },
  }),
} satisfies Partial<Describers>;
