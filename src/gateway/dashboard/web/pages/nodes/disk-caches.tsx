/** The read caches on the nodes' local disks. */
import type { NodeView } from '../../../../../api/admin.ts';
import type { DiskCacheProbe } from '../../../../../api/probes.ts';
import { hitRatio } from '../../../../../api/text/disk-cache.ts';
import { formatBytes, formatPercent, formatRate, sentence } from '../../../../web/format.ts';
import { isStatusCurrent } from '../../live-health.ts';
import { Card, type Column, Name, Status, Table } from '../../ui.ts';

const cacheOf = ({ probes }: NodeView) => (isStatusCurrent.value ? probes?.diskCache : undefined);

function stateCell(node: NodeView) {
  const cache = cacheOf(node);
  if (cache === undefined) return <Status tone="neutral">Unknown</Status>;
  if (cache.state === 'ok') return <Status tone="good">Serving</Status>;
  return (
    <>
      <Status tone="warning">Failing</Status>
      {cache.error && (
        <span class="hint">
          <Name wrap text={sentence(cache.error)} />
        </span>
      )}
    </>
  );
}

function figureColumn(
  header: string,
  read: (cache: DiskCacheProbe) => number | null,
  format: (value: number | null) => string,
): Column<NodeView> {
  const sortBy = (node: NodeView) => {
    const cache = cacheOf(node);
    return cache === undefined ? null : read(cache);
  };
  return { header, kind: 'number', sortBy, cell: (node) => format(sortBy(node)) };
}

const COLUMNS: Column<NodeView>[] = [
  { header: 'Node', kind: 'main', cell: ({ name }) => <Name text={name} />, sortBy: ({ name }) => name },
  { header: 'State', cell: stateCell, sortBy: (node) => cacheOf(node)?.state ?? null },
  figureColumn('Used', (cache) => cache.usedBytes, formatBytes),
  figureColumn('Size', (cache) => cache.sizeBytes, formatBytes),
  figureColumn('Hits/s', (cache) => cache.hitsPerSecond, formatRate),
  figureColumn('Hit ratio', (cache) => hitRatio(cache.hitsPerSecond, cache.missesPerSecond), formatPercent),
  figureColumn('Since start', (cache) => hitRatio(cache.hits, cache.misses), formatPercent),
];

export function DiskCaches({ nodes, pageRows }: { nodes: readonly NodeView[]; pageRows: number }) {
  const rows = nodes.filter(({ probes }) => probes?.diskCache !== undefined);
  if (rows.length === 0) return null;
  return (
    <Card title="Disk caches" description="Hits are reads that a local disk serves instead of Ceph." flush>
      <Table
        label="Disk caches"
        stacked
        columns={COLUMNS}
        rows={rows}
        rowKey={({ name }) => name}
        pageRows={pageRows}
      />
    </Card>
  );
}
