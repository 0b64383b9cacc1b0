/** The two ways to start an upload. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Button, Icon, StrongName } from '../../../web/ui.ts';
import { displayName, type Place } from '../places.ts';
import { droppedSources, pickedSource } from './sources.ts';
import { startUploads } from './state.ts';

export function UploadButtons({ folder }: { folder: Place }) {
  return (
    <>
      <UploadButton text="Upload folder" folder={folder} picksFolder />
      <UploadButton text="Upload files" folder={folder} />
    </>
  );
}

interface UploadButtonProps {
  text: string;
  folder: Place;
  picksFolder?: boolean;
  /** Runs between the user's choice and the uploads. */
  prepare?(): Promise<void>;
}

export function UploadButton({ text, folder, picksFolder = false, prepare }: UploadButtonProps) {
  const input = useRef<HTMLInputElement>(null);
  const open = () => {
    input.current!.webkitdirectory = picksFolder;
    input.current!.click();
  };
  const start = () => {
    const sources = [...input.current!.files!].map(pickedSource);
    void startUploads(folder, prepare?.().then(() => sources) ?? sources);
    // Otherwise the same choice would not be a change.
    input.current!.value = '';
  };
  return (
    <>
      <Button kind={picksFolder ? undefined : 'primary'} icon="upload" onClick={open}>
        {text}
      </Button>
      <input ref={input} type="file" multiple={!picksFolder} hidden onChange={start} />
    </>
  );
}

const hasFiles = (event: DragEvent) => event.dataTransfer?.types.includes('Files') === true;

// A browser would open a file that no zone accepts, and with that leave the page and end its uploads.
for (const type of ['dragover', 'drop'] as const)
  addEventListener(type, (event) => {
    if (!hasFiles(event) || event.defaultPrevented) return;
    event.preventDefault();
    event.dataTransfer!.dropEffect = 'none';
  });

/** While it is shown, the whole window accepts files for the folder. */
export function DropZone({ folder }: { folder: Place }) {
  /** A drag enters an element before it leaves the previous one. */
  const depth = useSignal(0);
  useLayoutEffect(() => {
    const mounted = new AbortController();
    const handle = (event: DragEvent) => {
      if (event.type === 'dragleave') depth.value = Math.max(0, depth.value - 1);
      if (!hasFiles(event) || document.querySelector('dialog[open]') !== null) return;
      event.preventDefault();
      event.dataTransfer!.dropEffect = 'copy';
      if (event.type === 'dragenter') depth.value++;
      if (event.type === 'drop') void startUploads(folder, droppedSources(event.dataTransfer!));
    };
    // An element that is removed during a drag reports no leaving. The pointer moves again only after the drag.
    const reset = () => {
      depth.value = 0;
    };
    const { signal } = mounted;
    for (const type of ['dragenter', 'dragover', 'dragleave', 'drop'] as const)
      document.addEventListener(type, handle, { signal });
    for (const type of ['drop', 'pointermove']) document.addEventListener(type, reset, { signal });
    return () => mounted.abort();
  }, [folder.account, folder.bucket, folder.name]);
  return (
    depth.value > 0 && (
      <div class="drop-zone">
        <p>
          <Icon name="upload" />
          <span>
            Drop to upload to <StrongName text={displayName(folder)} />
          </span>
        </p>
      </div>
    )
  );
}
