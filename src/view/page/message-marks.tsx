import type { MessageRecord } from "../../common/scene/scene.ts";
import { fieldTexts, marksOf } from "../lab-messages.ts";

interface Props {
  readonly message: MessageRecord;
}

/** Labels a message that is late or repeated. */
export function MessageMarks({ message }: Props) {
  return (
    <>
      {marksOf(message).map(([mark, why]) => (
        <mark key={mark} class="message-mark" title={why}>
          {mark}
        </mark>
      ))}
    </>
  );
}

/** Shows a message's labels ("late", "repeated") and fields in the page's list of events. */
export function MessageNote({ message }: Props) {
  return (
    <>
      <MessageMarks message={message} />
      <small class="message-fields">
        {fieldTexts(message).map((text) => (
          <span key={text}>{text}</span>
        ))}
      </small>
    </>
  );
}
