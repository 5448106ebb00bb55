import { useRef, useState } from "preact/hooks";

/** A button says "Copied" for this long. */
const CONFIRMATION_MS = 3000;

interface Props {
  readonly label: string;
  readonly title?: string;
  /** Returns the text to copy. It is called at the click. */
  readonly text: () => string;
}

/** Copies a text. If the browser refuses, it shows the text so that the user can copy it. */
export function CopyButton({ label, title, text }: Props) {
  const [isCopied, setCopied] = useState(false);
  const dialog = useRef<HTMLDialogElement>(null);
  const field = useRef<HTMLTextAreaElement>(null);

  const copy = async (value: string): Promise<void> => {
    try {
      // This throws on plain HTTP, where browsers give a page no clipboard.
      await navigator.clipboard.writeText(value);
      setCopied(true);
      setTimeout(() => setCopied(false), CONFIRMATION_MS);
    } catch {
      setCopied(false);
      if (field.current !== null) field.current.value = value;
      dialog.current?.showModal();
      field.current?.select();
    }
  };

  return (
    <>
      <button type="button" title={title} onClick={() => void copy(text())}>
        {isCopied ? "Copied" : label}
      </button>
      <dialog ref={dialog} aria-label={label}>
        <p>This browser does not let the page copy. Copy the selected text yourself.</p>
        <textarea
          ref={field}
          readOnly
          rows={4}
          aria-label="The text"
          style={{ width: "100%", margin: "8px 0" }}
        />
        <form method="dialog">
          <button type="submit">Close</button>
        </form>
      </dialog>
    </>
  );
}
