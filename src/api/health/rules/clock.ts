/** The health rule for the wall clocks of the nodes. */
import type { NodeDiagnostics } from '../../diagnostics.ts';
import { listOf, problemOf, type RuleResults } from '../problem.ts';

const MAX_SKEW_MS = 1000;

export type ClockReading = Pick<NodeDiagnostics, 'name' | 'clockOffsetMs' | 'roundTripMs'>;

/** Compares with the median clock, so that the finding names the outlier regardless of which node was queried. */
export function checkClocks({ clocks = [] }: { readonly clocks?: readonly ClockReading[] }): RuleResults {
  const median = clocks.toSorted((a, b) => a.clockOffsetMs - b.clockOffsetMs)[Math.floor(clocks.length / 2)]!;
  const skewed = clocks.flatMap(({ name, clockOffsetMs, roundTripMs }) => {
    const skewMs = clockOffsetMs - median.clockOffsetMs;
    return Math.abs(skewMs) - (roundTripMs + median.roundTripMs) / 2 > MAX_SKEW_MS ? { name, skewMs } : [];
  });
  const describe = ({ name, skewMs }: (typeof skewed)[number]) =>
    `node ${name} is ${Math.round(Math.abs(skewMs) / 1000)} s ${skewMs > 0 ? 'ahead' : 'behind'}`;
  return [
    problemOf('clock-skew', 'node', skewed, () => ({
      message:
        `Clock skew: ${listOf(skewed, describe)}. ` +
        'Tokens, temporary URLs and objects expire early or late there. Beyond 15 minutes, S3 requests are refused.',
      hint: 'Synchronize the clocks of all hosts with NTP: `timedatectl set-ntp true`, or install chrony.',
    })),
  ];
}
