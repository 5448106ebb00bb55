import type { MessageRecord, SegmentPicture } from "../../common/scene.ts";

/** The tables and forms beside the nodes. */
export const TOOLS = ["records", "segments", "groups", "find", "recovery", "settings"] as const;
export type Tool = (typeof TOOLS)[number];

export interface ToolSelection {
  readonly kind: Tool;
  readonly node: string;
  /** The offset at which its table begins. */
  readonly from?: number | undefined;
}

/** What the user has clicked, and the page explains. */
export type Selection =
  | ToolSelection
  | { readonly kind: "node"; readonly node: string }
  | { readonly kind: "entry"; readonly node: string; readonly index: number }
  /** `segment`: as it was when it was clicked. */
  | { readonly kind: "segment"; readonly node: string; readonly segment: SegmentPicture }
  | { readonly kind: "message"; readonly message: MessageRecord };

/** A part of a canvas that explains itself. */
export interface Spot {
  readonly x: number;
  readonly y: number;
  readonly width: number;
  readonly height: number;
  readonly text: string;
  readonly selection?: Selection | undefined;
}
