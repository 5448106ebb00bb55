// Loaded into a command. As soon as the command has locked its first folder, this moves the folder
// SWAPPED to SWAPPED.old, and puts the folder SWAPPED.new in its place.
const fs = require("node:fs");

const folder = process.env.SWAPPED;
const { writeFile } = fs.promises;

fs.promises.writeFile = async (path, ...rest) => {
  await writeFile(path, ...rest);
  if (!String(path).endsWith("/LOCK") || !fs.existsSync(`${folder}.new`)) return;

  fs.renameSync(folder, `${folder}.old`);
  fs.renameSync(`${folder}.new`, folder);
};
