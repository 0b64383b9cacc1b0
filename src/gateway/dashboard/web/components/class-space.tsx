/** The space of each storage class. */
import type { ClassSpaceView } from '../../../../api/cluster.ts';
import { isStoreScarce } from '../../../../api/health/health.ts';
import { formatBytes } from '../../../web/format.ts';
import { Meter } from '../../../web/ui.ts';

export function ClassMeter({ space: { name, usedBytes, availableBytes } }: { space: ClassSpaceView }) {
  if (usedBytes === null || availableBytes === null) return null;
  const tone = availableBytes === 0 ? 'danger' : isStoreScarce({ usedBytes, availableBytes }) ? 'warning' : 'info';
  // A class that takes no data is full, even if its own pool is empty.
  const value = availableBytes === 0 ? Math.max(1, usedBytes) : usedBytes;
  return <Meter label={`Used space of class ${name}`} value={value} max={value + availableBytes} tone={tone} />;
}

export function describeClassSpace({ usedBytes, availableBytes, lost }: ClassSpaceView): string {
  if (availableBytes === null) return lost ? 'Its pool does not exist' : 'Usage unknown';
  return `${formatBytes(usedBytes)} used, ${formatBytes(availableBytes)} available`;
}
