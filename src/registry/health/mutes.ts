/** Mutes of health findings. Each code has at most one, so expired ones need no cleanup. */
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { checkTime } from '../names.ts';
import { counter, type Frozen, time } from '../records.ts';

export const healthMute = z.strictObject({
  /** The proposer validates it, because the known codes depend on the program's version. */
  code: z.string(),
  mutedUntil: time,
  /** The remaining fields describe the finding when it was muted. */
  severity: z.enum(['critical', 'warning', 'note']),
  count: counter,
  /** The checksums of its single faults. */
  checksums: z.array(counter),
});

export type HealthMute = Frozen<z.output<typeof healthMute>>;

export const healthMuteCommands = {
  muteFinding: command(
    { mute: healthMute },
    healthMute,
    (state, { mute }) => {
      checkTime(mute.mutedUntil);
      return state.putMute(mute);
    },
    PAST_FEATURES.healthMutes,
  ),

  /** Returns the removed mute, or null if there was none. */
  unmuteFinding: command(
    { code: z.string() },
    healthMute.nullable(),
    (state, { code }) => state.removeMute(code),
    PAST_FEATURES.healthMutes,
  ),
};
