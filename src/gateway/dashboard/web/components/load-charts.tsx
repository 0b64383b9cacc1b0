/** The charts of IOPS, throughput and latency, of the cluster or of one volume. */
import { formatLatency, formatRate, formatThroughput } from '../format.ts';
import type { Sample } from '../history.ts';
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

/** `stale` means that the last sample is not current. */
export function LoadCharts({ samples, stale }: { samples: readonly Sample<Rates>[]; stale: boolean }) {
  const now = stale ? null : (samples.at(-1)?.value ?? null);
  const latencyMs = now && meanLatencyMs(now);
  return (
    <div class="charts">
      <Chart
        title="IOPS"
        samples={samples}
        stale={stale}
        series={IOPS}
        format={formatRate}
        headline={formatRate(now && now.readIops + now.writeIops)}
      />
      <Chart
        title="Throughput"
        samples={samples}
        stale={stale}
        series={THROUGHPUT}
        format={formatThroughput}
        binary
        headline={formatThroughput(now && now.readBytesPerSecond + now.writeBytesPerSecond)}
      />
      <Chart
        title="Latency"
        samples={samples}
        stale={stale}
        series={LATENCY}
        format={formatLatency}
        peaks
        headline={[formatLatency(latencyMs), latencyMs !== null && <small> mean</small>]}
      />
    </div>
  );
}
