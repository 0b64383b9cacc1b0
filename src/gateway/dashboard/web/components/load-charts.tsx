/** The charts of IOPS, throughput and latency, of the cluster or of one volume. */
import { nowMs } from '../../../web/clock.ts';
import { formatClock, formatLatency, formatRate, formatThroughput } from '../../../web/format.ts';
import { ApiError, api } from '../api.ts';
import { fillSamples, LIVE_MS, type Sample } from '../history.ts';
import { useResource } from '../resource.ts';
import type { Rates } from '../views.ts';
import { Chart } from './chart.tsx';

const series = (...entries: [string, keyof Rates][]) =>
  entries.map(([label, key]) => ({ label, pick: (rates: Rates) => rates[key] }));

const IOPS = series(['Read', 'readIops'], ['Write', 'writeIops']);
const THROUGHPUT = series(['Read', 'readBytesPerSecond'], ['Write', 'writeBytesPerSecond']);
const LATENCY = series(['p50', 'p50Ms'], ['p99', 'p99Ms']);

/** The mean over reads and writes; null without I/O. */
export function meanLatencyMs({ readIops, writeIops, readLatencyMs, writeLatencyMs }: Rates): number | null {
  const iops = readIops + writeIops;
  return iops === 0 ? null : (readIops * (readLatencyMs ?? 0) + writeIops * (writeLatencyMs ?? 0)) / iops;
}

/** Returns the nodes' record of the last hour, or null if the volume was removed. */
async function fetchRecord(volumeId: string | undefined, signal: AbortSignal) {
  // The last sample ends now. The node's clock may differ from the browser's.
  const endMs = nowMs();
  try {
    const view = await api('loadHistory', { query: { volume: volumeId && `id:${volumeId}` } }, signal);
    const samples = view.samples.map(({ rates, missingNodes }, at, { length }) => ({
      timeMs: endMs - (length - 1 - at) * view.intervalMs,
      value: rates,
      isPartial: rates !== null && missingNodes > 0,
    }));
    return { samples, stepMs: view.intervalMs, partialUntilMs: samples.findLast((each) => each.isPartial)?.timeMs };
  } catch (error) {
    if (error instanceof ApiError && error.code === 'not-found') return null;
    throw error;
  }
}

interface LoadChartsProps {
  /** The samples that the tab has received. */
  samples: readonly Sample<Rates>[];
  /** The last sample is not current. */
  stale: boolean;
  /** Absent for the whole cluster. */
  volumeId?: string;
}

export function LoadCharts({ samples: live, stale, volumeId }: LoadChartsProps) {
  const { data, error } = useResource((signal) => fetchRecord(volumeId, signal), [volumeId], { everyMs: LIVE_MS / 2 });
  const samples = data ? fillSamples(live, data.samples, data.stepMs) : live;
  const now = stale ? null : (live.at(-1)?.value ?? null);
  const shared = { samples, stale: now === null, revision: data };
  const note = data?.partialUntilMs
    ? `Figures until ${formatClock(data.partialUntilMs)} may be too low: not every node has a record of that time.`
    : !data && error !== null && 'The figures of the last hour could not be loaded.';
  const latencyMs = now && meanLatencyMs(now);
  return (
    <>
      <div class="charts">
        <Chart
          title="IOPS"
          {...shared}
          series={IOPS}
          format={formatRate}
          headline={formatRate(now && now.readIops + now.writeIops)}
        />
        <Chart
          title="Throughput"
          {...shared}
          series={THROUGHPUT}
          format={formatThroughput}
          binary
          headline={formatThroughput(now && now.readBytesPerSecond + now.writeBytesPerSecond)}
        />
        <Chart
          title="Latency"
          {...shared}
          series={LATENCY}
          format={formatLatency}
          peaks
          headline={[formatLatency(latencyMs), latencyMs !== null && <small> mean</small>]}
        />
      </div>
      {note && <p class="muted">{note}</p>}
    </>
  );
}
