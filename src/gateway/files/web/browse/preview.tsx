/** Shows a file. Text becomes a text node. Media and PDFs come from the gateway's origin, in its sandbox. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { expectStatus } from '../../../../object-client/responses.ts';
import { formatBytes, formatDateTime, plainText } from '../../../web/format.ts';
import { useRefreshed } from '../../../web/resource.ts';
import { Button, closeDialog, Dialog, Empty, Loaded, Notice } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { downloadFile, mediaUrl, pdfUrl } from '../downloads.ts';
import { displayName, type Entry, keyOf } from '../places.ts';
import { describeItems } from '../tasks.tsx';
import { kindOf } from './kinds.ts';

const MAX_TEXT_BYTES = 256 << 10;
const MAX_PICTURE_BYTES = 64 << 20;
const HISTORY_STATE = 'preview';

export function PreviewDialog({ files, first }: { files: readonly Entry[]; first: Entry }) {
  const index = useSignal(files.indexOf(first));
  const file = files[index.value]!;
  const step = (by: number) => {
    index.value = (index.value + by + files.length) % files.length;
  };
  useLayoutEffect(() => {
    const onKey = ({ key, target, altKey, shiftKey }: KeyboardEvent) => {
      if (!(altKey || shiftKey || target instanceof HTMLMediaElement)) step({ ArrowLeft: -1, ArrowRight: 1 }[key] ?? 0);
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
  useLayoutEffect(closeOnBack, []);
  const actions = (
    <>
      {files.length > 1 && (
        <div class="row preview-steps">
          <Button icon="left" label="Previous file" onClick={() => step(-1)} />
          <Button icon="right" label="Next file" onClick={() => step(1)} />
        </div>
      )}
      <Button kind="primary" icon="download" onClick={() => downloadFile(file)}>
        Download
      </Button>
    </>
  );
  return (
    <Dialog title={displayName(file)} actions={actions}>
      <div class="preview">
        <Content key={keyOf(file)} file={file} />
      </div>
      <p class="muted small">
        {formatBytes(file.bytes)} · modified {formatDateTime(file.modifiedAt!)}
      </p>
    </Dialog>
  );
}

/** A preview looks like a page, so it has a history entry: Back closes it, and stays in the folder. */
function closeOnBack(): () => void {
  const isOwnEntry = () => history.state === HISTORY_STATE;
  const onPopState = () => isOwnEntry() || closeDialog();
  // A reload, or Forward, returns to the entry of an earlier preview.
  if (!isOwnEntry()) history.pushState(HISTORY_STATE, '');
  addEventListener('popstate', onPopState);
  return () => {
    removeEventListener('popstate', onPopState);
    if (isOwnEntry()) history.back();
  };
}

/** A refresh would restart a playing video. */
function useOnce<Data>(fetch: (signal: AbortSignal) => Promise<Data>) {
  return useRefreshed(fetch, [], {}, (demand) => {
    demand();
    return () => {};
  });
}

function Content({ file }: { file: Entry }) {
  const { kind } = kindOf(file);
  if (kind === 'unknown') return <TextContent file={file} />;
  if (kind === 'video' || kind === 'audio') return <MediaContent file={file} element={kind} />;
  if (kind === 'picture' && file.bytes! <= MAX_PICTURE_BYTES) return <MediaContent file={file} element="img" />;
  // Without a viewer, the frame would start a download.
  if (kind === 'pdf' && navigator.pdfViewerEnabled) return <PdfContent file={file} />;
  return <NoPreview file={file} />;
}

function NoPreview({ file }: { file: Entry }) {
  return (
    <Empty icon={kindOf(file).icon} title="No preview">
      Download the file to open it.
    </Empty>
  );
}

function MediaContent({ file, element: Player }: { file: Entry; element: 'img' | 'audio' | 'video' }) {
  const url = useOnce((signal) => mediaUrl(file, signal));
  const hasFailed = useSignal(false);
  const onError = () => {
    hasFailed.value = true;
  };
  if (hasFailed.value) return <NoPreview file={file} />;
  const label = plainText(`Preview of ${displayName(file)}`);
  return (
    <Loaded resource={url}>
      {(src) =>
        Player === 'img' ? (
          <img src={src} alt={label} onError={onError} />
        ) : (
          <Player src={src} aria-label={label} controls preload="metadata" onError={onError} />
        )
      }
    </Loaded>
  );
}

/** Browsers refuse their viewer in a frame with the `sandbox` attribute. The response has the same policy instead. */
function PdfContent({ file }: { file: Entry }) {
  const url = useOnce((signal) => pdfUrl(file, signal));
  const title = plainText(`Preview of ${displayName(file)}`);
  return <Loaded resource={url}>{(src) => <iframe src={`${src}#navpanes=0`} title={title} />}</Loaded>;
}

function TextContent({ file }: { file: Entry }) {
  const content = useOnce((signal) => readText(file, signal));
  return (
    <Loaded resource={content}>
      {({ text, isCut }) => {
        if (text === null) return <NoPreview file={file} />;
        if (text === '') return <Empty icon="file" title="This file is empty" />;
        return (
          <section class="preview-text stack" tabindex={0} aria-label="Text of the file">
            {isCut && <Notice>This preview shows the first {formatBytes(MAX_TEXT_BYTES)}.</Notice>}
            <pre>{text}</pre>
          </section>
        );
      }}
    </Loaded>
  );
}

/** The text is null for binary content. */
async function readText(file: Entry, signal: AbortSignal): Promise<{ text: string | null; isCut: boolean }> {
  const response = await client(signal).send({
    method: 'GET',
    resource: [file.account, file.bucket, file.name],
    headers: { range: `bytes=0-${MAX_TEXT_BYTES}` },
    maxBodyBytes: MAX_TEXT_BYTES + 1,
    retries: 3,
  });
  const { status, body } = expectStatus(describeItems([file]), response, 200, 206, 416);
  if (status === 416 || body === null) return { text: body && '', isCut: false };
  const isCut = body.length > MAX_TEXT_BYTES;
  const encoding = body[0] === 0xff && body[1] === 0xfe ? 'utf-16le' : 'utf-8';
  const text = new TextDecoder(encoding).decode(body.subarray(0, MAX_TEXT_BYTES), { stream: isCut });
  return { text: text.includes('\0') ? null : text, isCut };
}
