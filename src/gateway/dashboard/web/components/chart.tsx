/** A live line chart over the last hour, with its current values and the same data as a table. */
import { signal, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type UPlot from 'uplot';
import { Button } from '../../../web/components/button.tsx';
import { Dialog, showDialog } from '../../../web/components/dialog.tsx';
import { Card } from '../../../web/components/layout.tsx';
import { type Column, Table } from '../../../web/components/table.tsx';
import { formatClock } from '../../../web/format.ts';
import { isDark } from '../../../web/theme.ts';
import { groupSamples, type Sample, stepOf } from '../history.ts';

const HEIGHT_PX = 140;
/** The time axis grows from this span to `MAX_SPAN_MS`, so that the first samples are readable. */
const MIN_SPAN_MS = 30_000;
const MAX_SPAN_MS = 3_600_000;
const TIME_STEPS_MS = [10, 15, 30, 60, 120, 300, 600, 900, 1200, 1800, 3600].map((seconds) => 1000 * seconds);
const BINARY_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);

interface Series<Value> {
  label: string;
  pick(value: Value): number | null;
}

interface ChartProps<Value> {
  title: string;
  samples: readonly Sample<Value>[];
  /** A change redraws the chart at once, because earlier samples have changed. */
  revision: unknown;
  /** One or two. The second line is dashed. */
  series: readonly Series<Value>[];
  format(figure: number | null): string;
  /** The figures are bytes, so the axis has steps of powers of two. */
  binary?: boolean;
  /** A point that stands for several samples shows their maximum, not their mean. */
  peaks?: boolean;
  /** The last sample is not current. */
  stale?: boolean;
  /** The large figure above the chart. */
  headline?: ComponentChildren;
}

/** The page preloads the library, and evaluates it only for the first chart, so that other pages appear sooner. */
const library = signal<typeof UPlot | null>(null);

async function loadLibrary(): Promise<void> {
  library.value = (await import('uplot')).default;
}

export function Chart<Value>(props: ChartProps<Value>) {
  const { title, samples, series, format, stale, headline } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot | null>(null);
  const latest = useRef(props);
  latest.current = props;
  const hovered = useSignal<number | null>(null);

  useEffect(() => {
    const Plot = library.value;
    if (Plot === null) return void loadLibrary();
    const element = box.current!;
    const observer = new ResizeObserver(() => plot.current?.setSize({ width: element.clientWidth, height: HEIGHT_PX }));
    const onHover = (index: number | null) => {
      hovered.value = index;
    };
    plot.current = new Plot(plotOptions(element, latest.current, onHover), plotData(latest.current), element);
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.current?.destroy();
      plot.current = null;
    };
  }, [isDark.value, library.value]);
  const lastStep = Math.floor((samples.at(-1)?.timeMs ?? 0) / stepOf(samples));
  useEffect(() => plot.current?.setData(plotData(props)), [lastStep, props.revision]);

  const [pointedMs, ...pointed] =
    (hovered.value !== null && plot.current?.data.map((line) => line[hovered.value!])) || [];
  const current = stale ? null : (samples.at(-1)?.value ?? null);
  const figures = pointedMs ? pointed : series.map(({ pick }) => (current === null ? null : pick(current)));
  const table = (
    <Button kind="quiet" small label={`Table of ${title}`} onClick={() => showTable(props)}>
      Table
    </Button>
  );
  return (
    <Card title={title} actions={table}>
      <div class="chart">
        <div class="chart-figures">
          {headline && <p class="figure">{headline}</p>}
          <dl class="legend">
            {series.map(({ label }, index) => (
              <div>
                <dt>
                  <span class={`swatch series-${index}`} />
                  {label}
                </dt>
                <dd>{format(figures[index] ?? null)}</dd>
              </div>
            ))}
          </dl>
        </div>
        <div class="plot" ref={box} role="img" aria-label={`${title} over time; the table has the figures`} />
        {pointedMs && <span class="chart-time">{formatClock(pointedMs)}</span>}
      </div>
    </Card>
  );
}

function plotData<Value>({ samples, series, peaks }: ChartProps<Value>): UPlot.AlignedData {
  const groups = groupSamples(samples, stepOf(samples));
  const combine = (all: (number | null)[]) => {
    const figures = all.filter((figure) => figure !== null);
    if (figures.length === 0) return null;
    return peaks ? Math.max(...figures) : figures.reduce((sum, figure) => sum + figure) / figures.length;
  };
  const lines = series.map(({ pick }) => groups.map(({ values }) => combine(values.map(pick))));
  return [groups.map(({ timeMs }) => timeMs), ...lines];
}

function plotOptions<Value>(
  element: HTMLElement,
  { series, format, binary }: ChartProps<Value>,
  onHover: (index: number | null) => void,
): UPlot.Options {
  // A canvas cannot use the style sheet's variables, so their colors are read from properties of the element.
  const style = getComputedStyle(element);
  const colors = [style.borderLeftColor, style.borderRightColor];
  const axis = { stroke: style.color, font: `11px ${style.fontFamily}`, ticks: { show: false }, gap: 6 };
  return {
    width: element.clientWidth,
    height: HEIGHT_PX,
    ms: 1,
    padding: [8, 4, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? null)] },
    scales: {
      x: { time: false, range: ({ data: [times] }) => timeRange(times[0] ?? 0, times[times.length - 1] ?? 0) },
      y: { range: (_plot, _min, max) => [0, max > 0 ? 1.15 * max : binary ? 1024 : 1] },
    },
    axes: [
      { ...axis, size: 22, grid: { show: false }, space: 64, incrs: TIME_STEPS_MS, values: timeLabels },
      {
        ...axis,
        size: binary ? 64 : 48,
        space: 24,
        grid: { stroke: style.borderTopColor, width: 1 },
        values: (_plot, figures) => figures.map((figure) => (figure === 0 ? '0' : format(figure))),
        ...(binary && { incrs: BINARY_STEPS }),
      },
    ],
    series: [
      {},
      ...series.map((_, index) => ({
        stroke: colors[index]!,
        width: 1.5,
        points: { show: false, size: 3, fill: colors[index]!, filter: isolatedPoints },
        ...(index === 0 ? { fill: style.borderBottomColor } : { dash: [5 * devicePixelRatio, 2 * devicePixelRatio] }),
      })),
    ],
  };
}

function timeRange(firstMs: number, lastMs: number): [number, number] {
  return [lastMs - Math.min(MAX_SPAN_MS, Math.max(MIN_SPAN_MS, lastMs - firstMs)), lastMs];
}

/** Leaves out labels that the right edge would cut. */
function timeLabels(plot: UPlot, times: number[], _axis: number, _space: number, stepMs: number): string[] {
  const fits = (timeMs: number) => plot.valToPos(timeMs, 'x') < plot.bbox.width / devicePixelRatio - 20;
  return times.map((timeMs) => (fits(timeMs) ? formatClock(timeMs).slice(0, stepMs < 60_000 ? 8 : 5) : ''));
}

/** A figure between two gaps has no line, so it gets a dot. */
function isolatedPoints({ data }: UPlot, series: number): number[] | null {
  const figures = data[series] as (number | null)[];
  const isIsolated = (index: number) =>
    figures[index] !== null && figures[index - 1] == null && figures[index + 1] == null;
  const indexes = [...figures.keys()].filter(isIsolated);
  return indexes.length === 0 ? null : indexes;
}

/** The table is a snapshot, so that its rows stay in place while they are read. */
function showTable<Value>({ title, samples, series, format }: ChartProps<Value>): void {
  const columns: Column<Sample<Value>>[] = [
    { header: 'Time', kind: 'main', cell: ({ timeMs }) => formatClock(timeMs) },
    ...series.map(({ label, pick }) => ({
      header: label,
      kind: 'number' as const,
      cell: (sample: Sample<Value>) => (sample.value === null ? 'no data' : format(pick(sample.value))),
    })),
  ];
  showDialog(
    <Dialog title={title}>
      <Table
        label={`${title}, newest first`}
        columns={columns}
        rows={samples.toReversed()}
        rowKey={({ timeMs }: Sample<Value>) => String(timeMs)}
        empty="No samples have arrived yet."
      />
    </Dialog>,
  );
}
