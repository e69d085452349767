# What any release has stored must open, so nothing is deleted from the stored format.
version: v2
breaking:
  use: [FILE]
  ignore: [muster/v1, muster/cluster, muster/edge]
